package bellwether

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"
)

// bench is a pool whose answers the test makes. They are valid for an hour, so the test can look minutes ahead.
type bench struct {
	*workerPool
	*group
}

func newBench(t *testing.T, maxConcurrent int) bench {
	g := &group{script: &script{t: t}, starts: make(chan started, mostShards)}
	c, _ := (&Sidecar{API: "unix:/unused", Logger: slog.New(slog.NewTextHandler(g, nil))}).newCall("a", nothing)
	ctx, cancel := context.WithCancel(background)
	over := make(chan struct{})
	_, pool := newWorkerPool(ctx, c, func(ctx context.Context, hold *Hold) error {
		s := started{hold, ctx, make(chan error)}
		g.starts <- s
		select {
		case err := <-s.end:
			return err
		case <-over:
			return nil
		}
	}, limits{time.Minute, maxConcurrent})
	g.cancel = cancel
	t.Cleanup(func() {
		cancel()
		close(over)
	})
	return bench{pool, g}
}

func anHour() grant { return grant{from: time.Now(), validity: time.Hour} }

// reports checks what the pool would report after this time.
func (b bench) reports(after time.Duration, busy, failing string) {
	b.t.Helper()
	if r := b.report(time.Now().Add(after)); joined(r.busy) != busy || joined(r.failing) != failing {
		b.t.Errorf("after %v, %v are busy and %v are failing", after, r.busy, r.failing)
	}
}

func (b bench) hasWarned(text string, times int) {
	b.t.Helper()
	if len(b.seen(text)) != times {
		b.t.Errorf("not %d times %q: %v", times, text, b.seen(""))
	}
}

// ends lets the call return, and waits until the pool knows.
func (b bench) ends(s started, err error) {
	s.end <- err
	eventually(b.t, "the call returns", func() (isOver bool) {
		b.locked(func() { isOver = b.turns[s.Index] == nil || b.turns[s.Index].hold != s.Hold })
		return isOver
	})
}

func (b bench) skipRest(index int) { b.locked(func() { b.shards[index].rest.Reset(0) }) }

func TestWorkIsLateOnlyWhenTheLastAnswerForItsStoppingShardHasEnded(t *testing.T) {
	b := newBench(t, mostShards)
	b.accept(terms{0: 10}, grant{from: time.Now(), validity: 10 * time.Minute}, nil)
	b.started(1)
	b.accept(nil, anHour(), map[int]kept{0: {10, 20 * time.Minute}})
	b.accept(nil, anHour(), map[int]kept{0: {11, time.Hour}})
	b.accept(nil, anHour(), map[int]kept{})
	b.reports(19*time.Minute, "0", "")
	b.hasWarned("WARN", 0)
	b.reports(20*time.Minute, "0", "")
	b.reports(21*time.Minute, "0", "")
	b.hasWarned("has not returned in time", 1)

	b.locked(func() { b.turns[0].deadline = time.Now() })
	b.accept(nil, anHour(), nil)
	b.reports(0, "", "")
}

func TestWorkThatReturnsTooLateIsReportedAlsoIfNoRequestCameInBetween(t *testing.T) {
	b := newBench(t, mostShards)
	b.accept(terms{0: 10, 1: 11}, anHour(), nil)
	s := b.started(2)
	b.accept(nil, anHour(), map[int]kept{0: {10, time.Hour}, 1: {11, time.Hour}})
	b.ends(s[1], nil)
	b.hasWarned("WARN", 0)
	b.locked(func() { b.turns[0].deadline = time.Now() })
	b.ends(s[0], nil)
	b.hasWarned("has not returned in time", 1)
}

func TestNoRequestHasMoreIndexesThanTheSidecarTakes(t *testing.T) {
	b, all := newBench(t, mostShards), terms{}
	for index := range 257 {
		all[index] = 10
	}
	b.accept(all, anHour(), nil)
	s := b.started(257)
	b.accept(nil, anHour(), nil)
	b.cancel()
	m := &member{version: "v2"}
	b.report(time.Now())
	r := b.report(time.Now().Add(time.Minute))
	if query := m.query(r); query.Has("stopped") || query.Has("busy") || len(r.failing) != 256 || r.failing[255] != 255 {
		t.Error(query)
	}
	b.ends(s[0], nil)
	if r = b.report(time.Now()); m.query(r).Get("stopped") != "v2" || len(r.busy) != 256 {
		t.Error(m.query(r))
	}
}

func TestAShardIsFailingWhileItsLastCallKeepsItFromStarting(t *testing.T) {
	b := newBench(t, mostShards)
	b.accept(terms{0: 10, 1: 11}, anHour(), nil)
	s := b.started(2)
	// Shard 0 comes back in a new term. The hold of shard 1 has expired, and its term goes on.
	s[1].pass(time.Hour)
	b.accept(terms{0: 12, 1: 11}, anHour(), nil)
	b.reports(0, "0", "0")
	b.hasWarned("cannot start", 0)
	b.reports(longBlock, "0", "0,1")
	b.reports(longBlock, "0", "0,1")
	b.hasWarned("cannot start", 1)
	b.ends(s[0], nil)
	b.ends(s[1], nil)
	b.started(2)
	b.reports(longBlock, "", "")
}

func TestThreeFailuresInARowAreReportedUntilACallReturnsOrLastsOrTheShardMoves(t *testing.T) {
	b := newBench(t, mostShards)
	b.accept(terms{0: 10}, anHour(), nil)
	s := b.started(1)[0]
	failingAfter := func(failing string, results ...error) {
		t.Helper()
		for _, err := range results {
			b.ends(s, err)
			b.skipRest(0)
			s = b.started(1)[0]
		}
		b.reports(0, "", failing)
	}
	bad := errors.New("a bad tenant")
	failingAfter("", bad, bad)
	failingAfter("0", bad)
	failingAfter("", nil)
	failingAfter("0", bad, bad, bad)
	b.reports(time.Minute, "", "")
	failingAfter("", bad, bad)
	failingAfter("0", bad)
	b.accept(nil, anHour(), nil)
	b.reports(0, "0", "")
}

func TestTheShardThatHasWaitedLongestGetsTheNextTurn(t *testing.T) {
	b := newBench(t, 1)
	b.accept(terms{0: 10, 1: 11, 2: 12}, anHour(), nil)
	var order []int
	for range 6 {
		s := b.started(1)[0]
		order = append(order, s.Index)
		b.ends(s, nil)
		b.skipRest(s.Index)
		eventually(t, "it is due again", func() (isDue bool) {
			b.locked(func() { isDue = b.shards[s.Index].rest == nil })
			return isDue
		})
	}
	if first := slices.Clone(order[:3]); !slices.Equal(first, order[3:]) || joined(lowest(first)) != "0,1,2" {
		t.Error(order)
	}
}

func TestACallThatHangsCountsForMaxConcurrentAndAShardThatWaitsInVainIsFailing(t *testing.T) {
	b := newBench(t, 1)
	b.accept(terms{0: 10}, anHour(), nil)
	s := b.started(1)[0]
	b.accept(terms{0: 10, 1: 11, 2: 12}, anHour(), nil)
	b.accept(terms{2: 12}, anHour(), nil)
	b.reports(0, "0", "")
	b.reports(time.Minute, "0", "2")
	b.reports(time.Minute, "0", "2")
	b.hasWarned("MaxConcurrent", 1)
	b.ends(s, nil)
	if next := b.started(1)[0]; next.Index != 2 {
		t.Errorf("shard %d has started", next.Index)
	}
	b.reports(time.Minute, "", "")
}
