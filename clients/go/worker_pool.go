package bellwether

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"
)

const (
	// Work that returns at once must not cause a busy loop.
	shortestRest = time.Second
	// Work that keeps failing fills no log, and is soon tried again after a repair.
	longestRest = 30 * time.Second
	// Even with a StopWithin of 0, work that stops when it is told causes no warning.
	shortestStop = time.Second
)

var errGoexit = errors.New("it has ended its goroutine")

type limits struct {
	stopWithin    time.Duration
	maxConcurrent int
}

// workerPool decides when the work of each shard starts and must stop.
type workerPool struct {
	limits
	// When it is done, all work must stop, and no more starts.
	leaving context.Context
	// It is done when leaving is, and all work has returned.
	working          context.Context
	work             Work
	log              *slog.Logger
	expired, leftOut error
	isTimeless       bool
	finish           context.CancelFunc
	// It gets a value when a call returns.
	returns chan struct{}

	mutex  sync.Mutex
	grant  grant
	shards map[int]*shard
	// The shards that wait for a turn, in the order of their arrival.
	due   []*shard
	turns map[int]*turn
	// The indexes of the turns whose term is left out, while the sidecar may keep that index for this owner.
	busy  map[int]bool
	stall stall
	// The last turn whose hold has expired. All shards share one validity, so it speaks for all of them.
	lastExpired *turn
	// When all work should have returned. It is zero until the first report that says that the call ends.
	stopBy time.Time
	// It ends the context of the last report.
	outdate context.CancelFunc
	// One timer ends all holds on time, also while a request hangs.
	alarm *time.Timer
	// All holds expire together, and one warning says enough.
	warnedAt time.Time
}

// shard is one term of a shard, for as long as the answers list it.
type shard struct {
	index       int
	term, epoch uint64
	// In a row.
	failures int
	rest     *time.Timer
	// When it last began to wait for a turn, and since when it waits for a call whose hold has ended.
	dueAt, blockedAt time.Time
	said             said
}

// turn is one call of the work that has not returned.
type turn struct {
	shard *shard
	hold  *Hold
	// After it, another owner may have the shard.
	deadline time.Time
	said     said
}

// stall is the time in which no call has returned.
type stall struct {
	since time.Time
	said  said
}

// kept is a term that must move, and for how long an answer keeps it for this owner.
type kept struct {
	term     uint64
	validity time.Duration
}

// report is what the sidecar must be told.
type report struct {
	isLeaving bool
	// More shards are busy than one request can name.
	isTooBusy     bool
	busy, failing []int
	// From this time on, another report can differ.
	until time.Time
	// It is done when the sidecar could hand over more.
	current context.Context
}

// newWorkerPool also returns a context that is done when leaving is, and all work has returned.
func newWorkerPool(leaving context.Context, c *call, work Work, l limits) (context.Context, *workerPool) {
	working, finish := context.WithCancel(context.Background())
	w := &workerPool{
		limits: l, leaving: leaving, working: working, work: work, log: c.log, finish: finish,
		expired: c.expiry(), leftOut: newError(ErrLost, "a shard of %s moves to another owner", c.what),
		isTimeless: c.double != nil, returns: make(chan struct{}, 1), outdate: func() {},
		shards: map[int]*shard{}, turns: map[int]*turn{}, busy: map[int]bool{},
	}
	context.AfterFunc(leaving, func() {
		w.locked(func() {
			w.outdate()
			w.finishIfIdle()
		})
	})
	return working, w
}

func (w *workerPool) locked(change func()) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	change()
}

// awaitStops waits until all work has returned that must stop, or for that long.
func (w *workerPool) awaitStops(patience time.Duration) {
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for isOver := false; ; {
		if w.locked(func() { isOver = len(w.busy) == 0 && w.leaving.Err() == nil }); isOver {
			return
		}
		select {
		case <-w.returns:
		case <-w.working.Done():
			return
		case <-timer.C:
			return
		}
	}
}

// report also gives the warnings that are due.
func (w *workerPool) report(now time.Time) (r report) {
	found := newReview(now)
	w.locked(func() {
		w.outdate()
		r.current, w.outdate = context.WithCancel(w.working)
		r.isLeaving, r.isTooBusy = w.leaving.Err() != nil, len(w.busy) > mostIndexes
		for index := range w.busy {
			r.busy = append(r.busy, index)
		}
		w.review(found, r.isLeaving)
	})
	w.warnOf(found)
	r.busy, r.failing, r.until = lowest(r.busy), lowest(found.failing), found.until
	return r
}

func (w *workerPool) warnOf(found *review) {
	for text, index := range found.warnings {
		w.log.Warn("bellwether: the work for a shard "+text, "shard", index)
	}
}

// The caller has the mutex.
func (w *workerPool) checkMove(r *review, t *turn) {
	if t.shard != w.shards[t.shard.index] && !w.isTimeless {
		r.leftOut(t)
	}
}

func lowest(indexes []int) []int {
	slices.Sort(indexes)
	indexes = slices.Compact(indexes)
	return indexes[:min(len(indexes), mostIndexes)]
}

// The caller has the mutex.
func (w *workerPool) review(r *review, isLeaving bool) {
	if isLeaving && w.stopBy.IsZero() {
		w.stopBy = r.now.Add(max(w.stopWithin, shortestStop))
	}
	for _, t := range w.turns {
		w.checkMove(r, t)
		if isLeaving {
			r.leaving(t, w.stopBy)
		}
	}
	if isLeaving {
		return
	}
	turns := w.turns
	if !w.mayStart() {
		turns = nil // In an outage no shard could start anyway.
	}
	for index, s := range w.shards {
		r.listed(s, turns[index])
	}
	if len(w.turns) >= w.maxConcurrent {
		for _, s := range w.due {
			r.waiting(s, &w.stall)
		}
	}
}

// accept takes all that an answer lists.
func (w *workerPool) accept(terms map[int]uint64, g grant, stopping map[int]kept) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.grant = g
	for index, s := range w.shards {
		if term, isListed := terms[index]; !isListed || term != s.term || g.epoch != s.epoch {
			stopTimer(s.rest)
			delete(w.shards, index)
		}
	}
	w.due = slices.DeleteFunc(w.due, func(s *shard) bool { return s != w.shards[s.index] })
	clear(w.busy)
	for index, t := range w.turns {
		if t.shard == w.shards[index] {
			t.hold.extend(g)
			t.deadline = later(t.deadline, g.deadline())
			continue
		}
		t.hold.end(w.leftOut)
		k, isKept := stopping[index]
		if isKept && k.term == t.shard.term && g.epoch == t.shard.epoch {
			t.deadline = later(t.deadline, g.from.Add(k.validity))
		}
		// Calls that hang for shards that are gone must not fill the list.
		if isKept || time.Now().Before(t.deadline) {
			w.busy[index] = true
		}
	}
	for index, term := range terms {
		if w.shards[index] == nil {
			w.shards[index] = &shard{index: index, term: term, epoch: g.epoch}
			w.queue(w.shards[index])
		}
	}
	w.startDue()
	w.watch()
	w.finishIfIdle()
}

func (w *workerPool) dropAll() { w.accept(nil, grant{}, nil) }

// watch ends the holds that are due, and sets the alarm for the next one. The caller has the mutex.
func (w *workerPool) watch() {
	// Work that starts before the next answer ends with the last grant.
	next := time.Until(w.grant.deadline()) - w.grant.margin()
	for _, t := range w.turns {
		if left, ended := t.hold.endsIn(); ended == nil && (next <= 0 || left < next) {
			next = left
		}
	}
	stopTimer(w.alarm)
	if next > 0 {
		w.alarm = time.AfterFunc(next, func() { w.locked(w.watch) })
	}
}

// queue does nothing unless the shard's work is due. The caller has the mutex.
func (w *workerPool) queue(s *shard) {
	if s != nil && s == w.shards[s.index] && s.rest == nil && w.turns[s.index] == nil {
		s.dueAt, s.blockedAt = time.Now(), time.Time{}
		w.due = append(w.due, s)
	}
}

// The caller has the mutex.
func (w *workerPool) mayStart() bool {
	if t := w.lastExpired; t != nil && t.shard == w.shards[t.shard.index] && t.hold.isRemainder(w.grant) {
		return false
	}
	return w.grant.isWorthStarting()
}

// The caller has the mutex.
func (w *workerPool) startDue() {
	for len(w.due) > 0 && len(w.turns) < w.maxConcurrent && w.leaving.Err() == nil && w.mayStart() {
		w.start(w.due[0])
		w.due = w.due[1:]
	}
}

// The caller has the mutex.
func (w *workerPool) start(s *shard) {
	g := w.grant
	g.term, g.index = s.term, s.index
	ctx, hold := newHold(w.leaving, g, w.expired)
	hold.leaving, hold.isTimeless = w.leaving, w.isTimeless
	began := time.Now()
	context.AfterFunc(ctx, func() {
		if context.Cause(ctx) == w.expired {
			w.warnOfExpiry(began)
		}
	})
	w.turns[s.index] = &turn{shard: s, hold: hold, deadline: g.deadline()}
	go w.run(ctx, w.turns[s.index])
}

// warnOfExpiry warns unless it has done so since the hold began.
func (w *workerPool) warnOfExpiry(began time.Time) {
	isNews := false
	w.locked(func() {
		if isNews = w.warnedAt.Before(began); isNews {
			w.warnedAt = time.Now()
		}
	})
	if isNews {
		w.log.Warn("bellwether: the shards were not renewed in time; their work must stop")
	}
}

func (w *workerPool) run(ctx context.Context, t *turn) {
	err := errGoexit
	defer func() {
		// One bad shard must not stop the others.
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
		}
		hasFailed := err != nil && !isCancellation(ctx, err)
		if hasFailed {
			w.log.Warn("bellwether: the work for a shard has failed", "shard", t.hold.Index, "error", err)
		}
		// No report sees the time run out while a request hangs. The process may end when the turn is over.
		found := newReview(time.Now())
		w.locked(func() { w.checkMove(found, t) })
		w.warnOf(found)
		w.locked(func() {
			if hasFailed {
				t.shard.failures++
			} else if err == nil {
				t.shard.failures = 0
			}
			w.returned(t)
		})
	}()
	if !t.hold.Valid() {
		err = ctx.Err()
		return
	}
	err = w.work(ctx, t.hold)
}

// The caller has the mutex.
func (w *workerPool) returned(t *turn) {
	s := t.shard
	delete(w.turns, s.index)
	w.stall = stall{since: time.Now()}
	if w.busy[s.index] {
		if delete(w.busy, s.index); len(w.busy) <= mostIndexes {
			w.outdate()
		}
	}
	if len(w.returns) == 0 {
		w.returns <- struct{}{}
	}
	switch t.hold.end(context.Canceled) {
	case w.expired:
		w.lastExpired = t
	case context.Canceled:
		s.rest = time.AfterFunc(restAfter(s.failures), func() {
			w.locked(func() {
				s.rest = nil
				w.queue(s)
				w.startDue()
			})
		})
	}
	w.queue(w.shards[s.index])
	w.startDue()
	w.finishIfIdle()
}

func restAfter(failures int) time.Duration {
	rest := shortestRest
	for ; failures > 1 && rest < longestRest; failures-- {
		rest *= 2
	}
	return min(rest, longestRest)
}

// The caller has the mutex.
func (w *workerPool) finishIfIdle() {
	if w.leaving.Err() == nil || len(w.turns) > 0 {
		return
	}
	stopTimer(w.alarm)
	for _, s := range w.shards {
		stopTimer(s.rest)
	}
	w.finish()
}

func stopTimer(timer *time.Timer) {
	if timer != nil {
		timer.Stop()
	}
}
