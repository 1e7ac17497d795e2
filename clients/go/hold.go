package bellwether

import (
	"context"
	"sync"
	"time"
)

// Work is what runs under a right. It must return soon after ctx is done, with nil or with ctx's error. Any other
// error is logged.
type Work = func(ctx context.Context, hold *Hold) error

// Hold is a right that the work has: leadership, a lock, a shard, or a run of a job. Any goroutine may call its methods.
type Hold struct {
	// Term grows from one leading replica, or holder of a lock or a shard, to the next. Processes of one replica that
	// lead in turn can have the same term. For a job it is the scheduled time in Unix seconds.
	Term uint64
	// Epoch is the sidecar's --epoch, and 0 for a job. Compare it before the term.
	Epoch uint64
	// Index says which shard this is, or which place of a lock with [Of], from 0.
	Index int

	mutex    sync.Mutex
	began    time.Time
	deadline time.Time
	// Nobody else gets the right before this time. Unlike the deadline, it still grows after the hold has ended.
	keptUntil time.Time
	// The hold ends this long before the deadline, so that the work has time to stop.
	margin time.Duration
	// Why the hold has ended. The first reason stays.
	ended   error
	expired error
	signal  context.CancelCauseFunc
	// The hold of a shard also ends with this context. Other holds have none.
	leaving context.Context
	// A hold of the double does not expire, so that a debugger's pause does not end it.
	isTimeless bool
}

// grant is what one answer promises.
type grant struct {
	term, epoch uint64
	index       int
	from        time.Time
	validity    time.Duration
	// If it is set, the work must stop for this reason, and others are only kept out.
	stopping error
}

func (a answer) grant() grant {
	return grant{*a.Term, a.Epoch, a.Index, a.sent.Add(a.Waited.duration()), a.ValidFor.duration(), nil}
}

func (g grant) deadline() time.Time { return g.from.Add(g.validity) }

func (g grant) margin() time.Duration { return g.validity / 4 }

func (g grant) isUsable() bool { return time.Until(g.deadline()) > g.margin() }

// A shorter answer comes just before a lease ends. Work that starts again by itself would have to stop at once.
const shortestStart = 100 * time.Millisecond

func (g grant) isWorthStarting() bool { return g.validity >= shortestStart && g.isUsable() }

// newHold also returns the context for the work.
func newHold(ctx context.Context, g grant, expired error) (context.Context, *Hold) {
	ctx, signal := context.WithCancelCause(ctx)
	return ctx, &Hold{
		Term: g.term, Epoch: g.epoch, Index: g.index,
		began: time.Now(), deadline: g.deadline(), keptUntil: g.deadline(), margin: g.margin(),
		signal: signal, expired: expired,
	}
}

// Valid says whether the work may go on. It reads the clock, so it is right even straight after a pause of the
// process. Once it is false, it stays false.
func (h *Hold) Valid() bool { return h.Remaining() > 0 }

// Remaining is the time in which nobody else can get the right, or 0 if the hold is not valid.
func (h *Hold) Remaining() time.Duration {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return h.remaining()
}

// remaining ends a hold whose time is over. The caller has the mutex.
func (h *Hold) remaining() time.Duration {
	left := time.Until(h.deadline)
	if h.isTimeless {
		left = 4 * h.margin // The whole validity.
	}
	if left <= h.margin {
		h.endFor(h.expired)
		return 0
	}
	if h.leaving != nil && h.leaving.Err() != nil {
		h.endFor(context.Cause(h.leaving))
	}
	if h.ended != nil {
		return 0
	}
	return left
}

func (h *Hold) endFor(reason error) {
	// A test of an application may pass a zero Hold to its work.
	if h.ended == nil && h.signal != nil {
		h.ended = reason
		h.signal(reason)
	}
}

// end returns the reason that counts, which may be an earlier one.
func (h *Hold) end(reason error) error {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if h.remaining() > 0 {
		h.endFor(reason)
	}
	return h.ended
}

func (h *Hold) extend(g grant) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.keptUntil = later(h.keptUntil, g.deadline())
	switch {
	case h.remaining() == 0:
	case g.stopping != nil:
		h.endFor(g.stopping)
	default:
		h.deadline, h.margin = later(h.deadline, g.deadline()), max(h.margin, g.margin())
	}
}

// The sidecar counts work that has lasted so long as healthy.
const shortHold = 5 * time.Second

// isShort says whether the hold has expired soon after it began.
func (h *Hold) isShort() bool {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return h.ended == h.expired && h.deadline.Sub(h.began)-h.margin < shortHold
}

// isRemainder says whether the hold has expired, and the grant is only what is left of its validity. A sidecar that
// cannot renew with its store goes on granting that. Comparing the two deadlines would mistake a faster request for a
// renewal, so a new hold must outlast the old deadline.
func (h *Hold) isRemainder(g grant) bool {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return h.ended == h.expired && g.deadline().Sub(h.deadline) <= g.margin()
}

// endsIn returns the time until the hold ends, or why it has ended.
func (h *Hold) endsIn() (time.Duration, error) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	left := h.remaining() - h.margin
	return left, h.ended
}

// watch ends the hold on time, also while a request hangs. It returns whether the hold has expired.
func (h *Hold) watch(ctx context.Context) bool {
	for {
		left, ended := h.endsIn()
		if ended != nil || ctx.Err() != nil {
			return ended == h.expired
		}
		sleep(ctx, left)
	}
}

// After a pause of the process, the work is told late. It is not to blame if it returns within this time.
const timeToReact = 250 * time.Millisecond

// isOutlastedBy waits until the work is done, or nothing keeps others out any more. Call it when the hold has ended.
func (h *Hold) isOutlastedBy(work context.Context) bool {
	for left := timeToReact; left > 0; {
		if sleep(work, left) != nil {
			return false
		}
		h.mutex.Lock()
		left = time.Until(h.keptUntil)
		h.mutex.Unlock()
	}
	return !h.isTimeless
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
