package bellwether

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// The sidecar's limits.
const (
	mostShards             = 10240
	shortestShardsValidFor = time.Second
	longestStopWithin      = time.Hour
	mostIndexes            = 256
)

const (
	// It is also the time that Kubernetes gives a pod to stop.
	defaultStopWithin = 30 * time.Second
	// Most work stops within this time. One request then reports all of it, and no long poll is cut.
	stopPatience = 10 * time.Millisecond
	// A conflict lasts as long as a rollout, and each try is a write to the store.
	conflictPause = time.Second
)

// ShardOf returns the index of the shard that key belongs to. It is the same in each language.
// It panics unless of is 1 to 10,240.
func ShardOf(key string, of int) int {
	if err := validateShards("ShardOf", of); err != nil {
		panic(err)
	}
	return int(crc32.ChecksumIEEE([]byte(key)) % uint32(of))
}

func validateShards(what string, of int) error {
	if of < 1 || of > mostShards {
		return newError(ErrSetting, "%s: of: %d is out of range; use 1 to %d", what, of, mostShards)
	}
	return nil
}

// Shards runs work for each shard of the group that this process owns, each on a goroutine of its own. [Hold.Index] is
// the shard. All members must give the same number of shards, from 1 to 10,240. [MaxConcurrent] limits how
// many calls run at a time.
//
// Work that returns is called again after 1 s. Work that fails or panics is logged, and called again after 1 s to 30 s.
// To lose a shard is no error: the context of its work is cancelled, and the move waits for the work ([StopWithin]).
//
// Shards returns only after all work has returned, and never nil. The error is that of ctx, [ErrSetting], or
// [ErrUnavailable] if the sidecar has never answered.
func Shards(ctx context.Context, group string, of int, work Work, options ...Option) error {
	return packageSidecar().Shards(ctx, group, of, work, options...)
}

// Shards is [Shards] with this sidecar.
func (s *Sidecar) Shards(ctx context.Context, group string, of int, work Work, options ...Option) error {
	c, err := s.newCall(fmt.Sprintf("the group %q", group), work)
	if err != nil {
		return err
	}
	m := &member{call: c, path: "/shards/" + inPath(group), owner: newUUID(), of: of, validFor: defaultValidFor}
	m.limits = limits{stopWithin: defaultStopWithin, maxConcurrent: mostShards}
	for _, option := range options {
		if option != nil {
			option.applyToMember(m)
		}
	}
	switch err = cmp.Or(validateShards(c.what, of), validateStopWithin(c.what, m.stopWithin)); {
	case !isName(group):
		err = newError(ErrSetting, "%s: %s", c.what, wrongName)
	case m.validFor < shortestShardsValidFor || m.validFor > longestValidFor:
		err = newError(ErrSetting, "%s: ValidFor: %v is out of range; use 1 s to 1 h", c.what, m.validFor)
	case m.maxConcurrent < 1:
		err = newError(ErrSetting, "%s: MaxConcurrent: %d is out of range; use 1 or more, or leave it out for no limit",
			c.what, m.maxConcurrent)
	case err == nil:
		err = m.run(ctx, work)
	}
	return c.givesUp(err)
}

// member sends the requests of one call of Shards.
type member struct {
	*call
	limits
	path, owner string
	of          int
	validFor    time.Duration
	version     string
	renewAt     time.Time
	warnAt      time.Time
}

// listed is one shard of an answer.
type listed struct {
	Index int
	Term  *uint64
	// Only a shard that is stopping has its own.
	ValidFor *milliseconds `json:"valid_for_ms"`
}

func (m *member) run(ctx context.Context, work Work) (err error) {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	defer m.close()
	leaving, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	// The requests go on while the call ends, so that work that stops slowly still keeps others out.
	working, pool := newWorkerPool(leaving, m.call, work, m.limits)
	if m.double != nil {
		m.double.OnLoss(pool.dropAll)
	}
	for working.Err() == nil {
		failure := m.poll(working, pool)
		if failure == nil || working.Err() != nil {
			continue
		}
		if failure = m.retry(working, failure, retryPause, time.Time{}); failure != nil {
			if leaving.Err() == nil {
				err = failure
				leave(err)
				// Another request could make this process a member after the call has failed.
				pool.locked(pool.finishIfIdle)
			}
			sleep(working, retryPause)
		}
	}
	// A call that has failed before its first list is no member.
	if m.version != "" || err == nil {
		m.release(m.path + "?owner=" + m.owner)
	}
	if err == nil {
		err = ctx.Err()
	}
	return err
}

// poll sends one request, passes its list on, and pauses if the next one must not follow at once.
func (m *member) poll(ctx context.Context, pool *workerPool) error {
	pool.awaitStops(stopPatience)
	seen, r := m.version, pool.report(time.Now())
	query, until := m.query(r), ctx
	wait := min(time.Until(m.renewAt), time.Until(r.until))
	if wait > 0 && seen != "" {
		query.Set("seen", seen)
		query.Set("wait", inQuery(wait))
		until = r.current
	} else {
		wait = 0
	}
	// After a failure there is no time left to wait. Nor does a request wait after one that was cut: the sidecar takes
	// many in a row that meet a waiting one for two processes with one id.
	m.renewAt = time.Time{}
	a, err := m.ask(until, http.MethodPost, m.path+"?"+query.Encode(), wait+answerTimeout)
	if err != nil && until.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	var pause time.Duration
	stopping, makesSense := a.stopping(m.of)
	switch terms, isList := a.terms(m.of); {
	case a.status == http.StatusOK && isList && makesSense:
		g := grant{epoch: a.Epoch, from: a.sent.Add(a.Waited.duration()), validity: a.ValidFor.duration()}
		m.version, m.renewAt = a.Version, time.Now().Add(g.untilRenewal())
		pool.accept(terms, g, stopping)
		// A short answer comes just before a lease ends, and a higher ValidFor would not change it.
		if len(terms) > 0 && g.validity >= shortestStart && !g.isUsable() {
			m.warn("bellwether: an answer has ended before work could start on it; if this repeats, raise ValidFor")
		}
		// A sidecar with too many waiting requests answers at once, with the same version.
		if a.Version == seen {
			pause = min(max(wait, shortestRenewal), retryPause) - time.Since(a.sent)
		}
	case a.status == http.StatusConflict && a.Error != "":
		m.warn("bellwether: this process gets no shard until all members use the same of", "error", a.Error)
		pause = conflictPause/2 + rand.N(conflictPause)
	case a.status == http.StatusPreconditionFailed && a.Error != "":
		// Somebody has sent DELETE with this id, so its shards are released already.
		m.owner, m.version, pause = newUUID(), "", retryPause
		pool.dropAll()
	default:
		return m.failure(a)
	}
	m.succeeded()
	return sleep(ctx, pause)
}

func (m *member) query(r report) url.Values {
	query := url.Values{
		"owner": {m.owner}, "of": {strconv.Itoa(m.of)}, "valid_for": {inQuery(m.validFor)},
		"stop_within": {inQuery(m.stopWithin)},
	}
	if r.isLeaving {
		query.Set("leaving", "true")
		// A call that ends keeps each shard until its work has returned.
		query.Set("stop_within", inQuery(longestStopWithin))
	}
	// Also if nothing seems to be left out: an answer that never arrived may have listed more.
	if m.version != "" && !r.isTooBusy {
		query.Set("stopped", m.version)
		if len(r.busy) > 0 {
			query.Set("busy", joined(r.busy))
		}
	}
	if len(r.failing) > 0 {
		query.Set("failing", joined(r.failing))
	}
	return query
}

func joined(indexes []int) string {
	texts := make([]string, len(indexes))
	for at, index := range indexes {
		texts[at] = strconv.Itoa(index)
	}
	return strings.Join(texts, ",")
}

func (l listed) isOneOf(of int) bool { return l.Term != nil && l.Index >= 0 && l.Index < of }

// stopping returns the shards that must move, and whether the answer has such a list.
func (a answer) stopping(of int) (map[int]kept, bool) {
	stopping := make(map[int]kept, len(a.Stopping))
	for _, shard := range a.Stopping {
		if !shard.isOneOf(of) || shard.ValidFor == nil {
			return nil, false
		}
		stopping[shard.Index] = kept{*shard.Term, shard.ValidFor.duration()}
	}
	return stopping, a.Stopping != nil
}

// terms returns the term of each listed shard by its index, and whether the answer is such a list.
func (a answer) terms(of int) (map[int]uint64, bool) {
	terms := make(map[int]uint64, len(a.Shards))
	for _, shard := range a.Shards {
		if !shard.isOneOf(of) {
			return nil, false
		}
		terms[shard.Index] = *shard.Term
	}
	return terms, a.Shards != nil && a.Version != ""
}

func (m *member) warn(message string, attributes ...any) {
	if time.Now().After(m.warnAt) {
		m.warnAt = time.Now().Add(warnEvery)
		m.log.Warn(message, attributes...)
	}
}
