package bellwether

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

type terms = map[int]uint64

func entries(shards terms, more string) string {
	var list []string
	for index, term := range shards {
		list = append(list, fmt.Sprintf(`{"index":%d,"term":%d%s}`, index, term, more))
	}
	return strings.Join(list, ",")
}

func listingFor(validMS, epoch int, version string, shards terms) reply {
	return reply{200, fmt.Sprintf(`{"shards":[%s],"stopping":[],"epoch":%d,"waited_ms":0,"valid_for_ms":%d,"version":%q}`,
		entries(shards, ""), epoch, validMS, version)}
}

func (r reply) stopping(validMS int, shards terms) reply {
	list := entries(shards, fmt.Sprintf(`,"valid_for_ms":%d`, validMS))
	return reply{r.status, strings.Replace(r.body, `"stopping":[`, `"stopping":[`+list, 1)}
}

func listing(version string, shards terms) reply { return listingFor(3_600_000, 1, version, shards) }

// started is a call of the work. It ignores its context, and returns what the test sends.
type started struct {
	*Hold
	ctx context.Context
	end chan error
}

// group is a call of Shards. Each request gets the reply that the test has set last, unless it may wait for another.
type group struct {
	*script
	reply  atomic.Pointer[reply]
	starts chan started
	cancel context.CancelFunc
	ended  chan error
}

func join(t *testing.T, first reply, work Work, options ...Option) *group {
	t.Parallel()
	g := &group{starts: make(chan started, mostShards), ended: make(chan error, 1)}
	g.reply.Store(&first)
	g.script = serve(t, func(r *http.Request) reply {
		wait, _ := time.ParseDuration(r.FormValue("wait"))
		if wait == longestWait {
			wait = time.Hour // So a client that sits it out fails the test.
		}
		ctx, cancel := context.WithTimeout(r.Context(), wait)
		defer cancel()
		for strings.HasSuffix(g.reply.Load().body, fmt.Sprintf(`"version":%q}`, r.FormValue("seen"))) {
			if sleep(ctx, time.Millisecond) != nil {
				break
			}
		}
		return *g.reply.Load()
	})
	ctx, cancel := context.WithCancel(background)
	g.cancel = cancel
	over := make(chan struct{})
	t.Cleanup(func() {
		cancel()
		close(over)
		receive(t, g.ended)
	})
	go func() {
		defer close(g.ended)
		g.ended <- g.Shards(ctx, "a/b", mostShards, func(ctx context.Context, hold *Hold) error {
			s := started{hold, ctx, make(chan error)}
			g.starts <- s
			if work != nil {
				return work(ctx, hold)
			}
			select {
			case err := <-s.end:
				return err
			case <-over:
				return nil
			}
		}, options...)
	}()
	return g
}

func receive[T any](t *testing.T, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(patience):
		t.Fatal("nothing has come")
	}
	return value
}

func (g *group) started(count int) (all []started) {
	g.t.Helper()
	for range count {
		all = append(all, receive(g.t, g.starts))
	}
	slices.SortFunc(all, func(a, b started) int { return a.Index - b.Index })
	return all
}

// answer sets a reply after which the client must not wait. It returns the query of a request that follows the reply.
func (g *group) answer(r reply) url.Values {
	g.t.Helper()
	g.reply.Store(&r)
	g.awaitMore("POST", len(g.seen("POST"))+1)
	requests := g.seen("POST")
	_, text, _ := strings.Cut(requests[len(requests)-1], "?")
	query, _ := url.ParseQuery(text)
	return query
}

// asks waits for a request with these parameters. An empty value means that it lacks one.
func (g *group) asks(wanted string) {
	g.t.Helper()
	query, _ := url.ParseQuery(wanted)
	eventually(g.t, wanted, func() bool {
		return slices.ContainsFunc(g.seen("POST"), func(request string) bool {
			for name := range query {
				if parameter(request, name) != query.Get(name) {
					return false
				}
			}
			return true
		})
	})
}

// change sets a reply, and waits for a request with these parameters.
func (g *group) change(r reply, wanted string) {
	g.t.Helper()
	g.reply.Store(&r)
	g.asks(wanted)
}

func TestAShardThatMustMoveIsBusyUntilItsWorkHasReturnedWhichEndsTheLongPoll(t *testing.T) {
	g := join(t, listing("v1", terms{0: 10, 1: 11, 2: 12}), nil)
	s := g.started(3)
	g.await("POST /shards/a%2Fb?of=10240&")
	g.await("&seen=v1&stop_within=30000ms&stopped=v1&valid_for=5000ms&wait=30000ms")
	s[2].pass(30 * time.Minute)
	g.change(listing("v2", terms{2: 12}).stopping(3_600_000, terms{0: 10, 1: 11}), "stopped=v2&busy=0,1&wait=30000ms")
	wantError(t, context.Cause(s[0].ctx), ErrLost)
	if s[1].Valid() || s[2].Remaining() <= 30*time.Minute || s[2].Term != 12 || s[2].Epoch != 1 {
		t.Errorf("term %d of epoch %d remains for %v", s[2].Term, s[2].Epoch, s[2].Remaining())
	}
	s[1].end <- s[1].ctx.Err()
	// The sidecar takes many requests in a row that meet a waiting one for two processes with one id.
	g.asks("stopped=v2&busy=0&wait=")
	s[0].end <- nil
	g.asks("stopped=v2&busy=")
	if warnings := g.seen("WARN"); len(warnings) > 0 {
		t.Error(warnings)
	}
}

func TestACancelledCallSaysAtOnceThatItLeavesAndItsSlowShardsAreFailingAfterStopWithin(t *testing.T) {
	g := join(t, listing("v1", terms{0: 10, 1: 11}), nil, StopWithin(0))
	s := g.started(2)
	g.asks("wait=30000ms&stop_within=0ms")
	g.cancel()
	g.asks("leaving=true&stop_within=3600000ms&wait=")
	s[0].end <- nil
	g.change(listing("v2", nil).stopping(3_600_000, terms{0: 10, 1: 11}), "leaving=true&stopped=v2&busy=1&failing=1")
	g.await("within StopWithin")
}

func TestTheLongestListArrivesWhole(t *testing.T) {
	all := terms{}
	for index := range mostShards {
		all[index] = math.MaxUint64 - uint64(index)
	}
	g := join(t, listing("v1", all), untilDone)
	for index, s := range g.started(mostShards) {
		if s.Index != index || s.Term != all[index] {
			t.Fatalf("shard %d has term %d", s.Index, s.Term)
		}
	}
	g.change(listing("v2", nil).stopping(3_600_000, all), "stopped=v2&busy=")
}

func TestANewTermOrEpochStartsWhenTheOldWorkHasReturned(t *testing.T) {
	g := join(t, listing("v1", terms{0: 10}), nil)
	s := g.started(1)[0]
	for _, epoch := range []int{1, 2} {
		version := fmt.Sprint("e", epoch)
		if g.change(listingFor(3_600_000, epoch, version, terms{0: 11}), "busy=0&stopped="+version); len(g.starts) > 0 {
			t.Fatal("two calls overlap")
		}
		s.end <- nil
		if s = g.started(1)[0]; s.Term != 11 || s.Epoch != uint64(epoch) || !s.Valid() {
			t.Errorf("term %d of epoch %d", s.Term, s.Epoch)
		}
		g.asks("busy=&stopped=" + version)
	}
}

func TestAShardExpiresDuringAnOutageAndItsTermCanComeBack(t *testing.T) {
	g := join(t, listing("v1", terms{0: 10, 1: 11}), nil)
	s := g.started(2)
	if query := g.answer(storeAway); query.Has("wait") || !s[0].Valid() {
		t.Errorf("it asks with %v, and the hold remains for %v", query, s[0].Remaining())
	}
	s[0].pass(45 * time.Minute)
	s[1].pass(45 * time.Minute)
	g.change(listing("v2", terms{0: 10}), "stopped=v2&busy=1")
	wantError(t, context.Cause(s[0].ctx), ErrLost, "not renewed in time")
	s[0].end <- nil
	if again := g.started(1)[0]; again.Term != 10 || !again.Valid() {
		t.Errorf("term %d remains for %v", again.Term, again.Remaining())
	}
	if g.await("not renewed in time"); len(g.seen("not renewed in time")) != 1 {
		t.Error(g.seen("WARN"))
	}
}

func TestAfterAnExpiryNoShardStartsUntilARenewalOrANewTerm(t *testing.T) {
	g := join(t, listing("v1", terms{0: 10, 1: 11}), nil, MaxConcurrent(1))
	s := g.started(1)[0]
	for _, news := range []reply{listing("v2", terms{0: 10, 1: 11}), listingFor(720_000, 1, "v3", terms{0: 12, 1: 13})} {
		version := fmt.Sprint("remainder", s.Index)
		g.change(listingFor(900_000, 1, version, terms{0: 10, 1: 11}), "seen="+version)
		s.pass(45 * time.Minute)
		s.end <- nil
		if g.answer(storeAway); len(g.starts) > 0 {
			t.Fatal("work has started without a renewal")
		}
		g.reply.Store(&news)
		s = g.started(1)[0]
	}
}

func TestNoShardStartsOnALateOrShortAnswer(t *testing.T) {
	c, _ := (&Sidecar{API: "unix:/unused"}).newCall("a", nothing)
	_, pool := newWorkerPool(background, c, untilDone, limits{maxConcurrent: 1})
	for _, g := range []grant{
		{from: time.Now().Add(-46 * time.Minute), validity: time.Hour},
		{from: time.Now().Add(time.Hour), validity: 99 * time.Millisecond},
	} {
		pool.accept(terms{0: 10}, g, nil)
		pool.locked(func() {
			if len(pool.turns) > 0 {
				t.Errorf("work has started on %+v", g)
			}
		})
	}
}

func TestAnIdThatHasLeftLosesItsHoldsAndIsReplaced(t *testing.T) {
	g := join(t, listing("v1", terms{0: 10}), nil)
	s := g.started(1)[0]
	if query := g.answer(reply{412, `{"error":"it has left"}`}); s.Valid() || query.Get("owner") == idOf(g.await("POST")) {
		t.Errorf("it asks with %v, and the hold remains for %v", query, s.Remaining())
	}
}

func TestWorkThatEndsInAnyWayIsCalledAgainAfterARest(t *testing.T) {
	began := time.Now()
	g := join(t, listing("v1", terms{0: 10, 1: 11, 2: 12, 3: 13}), func(_ context.Context, hold *Hold) error {
		switch hold.Index {
		case 0:
			return errors.New("a bad tenant")
		case 1:
			panic("a worse tenant")
		case 2:
			runtime.Goexit()
		}
		return nil
	})
	for calls := map[int]int{}; min(calls[0], calls[1], calls[2], calls[3]) < 2; {
		index := g.started(1)[0].Index
		if calls[index]++; calls[index] > 1 && time.Since(began) < time.Second {
			t.Fatalf("shard %d had no rest", index)
		}
	}
	g.await(`shard=0 error="a bad tenant"`)
	g.await(`shard=1 error="panic: a worse tenant`)
	g.await("shard=2")
	if warnings := g.seen("shard=3"); len(warnings) > 0 {
		t.Error(warnings)
	}
}

func TestTheRestGrowsWithEachFailure(t *testing.T) {
	for failures, want := range []time.Duration{1, 1, 2, 4, 8, 16, 30, 30} {
		if rest := restAfter(failures); rest != want*time.Second {
			t.Errorf("%v after %d failures", rest, failures)
		}
	}
}

func TestARefusalEndsShardsAfterTheWork(t *testing.T) {
	g := join(t, listing("v1", terms{0: 10}), nil)
	s := g.started(1)[0]
	if g.answer(reply{403, `{"error":"no right"}`}); s.ctx.Err() == nil || len(g.seen("DELETE")) > 0 {
		t.Errorf("%v after %v", s.ctx.Err(), g.seen(""))
	}
	s.end <- nil
	wantError(t, receive(t, g.ended), ErrSetting, "no right")
	g.await("DELETE")
}

func TestWhatCanNeverWorkEndsShards(t *testing.T) {
	noTerm := reply{200, `{"version":"v1","shards":[{"index":0}],"stopping":[]}`}
	outOfRange := listing("v1", nil).stopping(1, terms{8: 1})
	for _, r := range []reply{{200, `{"version":"v1"}`}, noTerm, listing("v1", terms{8: 1}), outOfRange, {404, "{}"}} {
		s := serve(t, always(r))
		ctx, cancel := context.WithTimeout(background, patience)
		wantError(t, s.Shards(ctx, "a", 8, never(t)), ErrSetting)
		if cancel(); len(s.seen(" /shards")) != 1 {
			t.Error(s.seen(""))
		}
	}
}

func TestWrongArgumentsOfShardsAreNamed(t *testing.T) {
	s := serve(t, always(reply{400, `{"error":"it was sent"}`}))
	wantError(t, s.Shards(background, "a\n", 8, nothing), ErrSetting, "the name")
	wantError(t, s.Shards(background, "a", 0, nothing), ErrSetting, "of: 0")
	wantError(t, s.Shards(background, "a", 10241, nothing), ErrSetting, "of: 10241")
	wantError(t, s.Shards(background, "a", 8, nil), ErrSetting, "the work")
	wantError(t, s.Shards(background, "a", 8, nothing, nil, ValidFor(time.Second-1)), ErrSetting, "ValidFor")
	wantError(t, s.Shards(background, "a", 8, nothing, StopWithin(-1)), ErrSetting, "StopWithin")
	wantError(t, s.Shards(background, "a", 8, nothing, MaxConcurrent(0)), ErrSetting, "MaxConcurrent")
	wantError(t, s.Lock(background, "a", nothing, StopWithin(0)), ErrSetting, "StopWithin", "not for Lock")
	wantError(t, s.Lock(background, "a", nothing, MaxConcurrent(1)), ErrSetting, "MaxConcurrent", "not for Lock")
	defer func() {
		err, _ := recover().(error)
		wantError(t, err, ErrSetting, "of: -1")
	}()
	ShardOf("a", -1)
}

func TestAKeyHasTheSameShardInEachLanguage(t *testing.T) {
	known := map[string]int{"": 0, "123456789": 2342, "tenant-7": 5322, "größe": 393, "租户": 4243, "🐑": 10174}
	for key, want := range known {
		if index := ShardOf(key, 10240); index != want {
			t.Errorf("%q is in shard %d", key, index)
		}
	}
}
