package bellwether

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Near the end of a lease the answers get very short. This limits the rate of renewals then.
const shortestRenewal = 10 * time.Millisecond

// Longer than a usual clean-up, and shorter than the time that a process usually gets to stop.
const slowCleanUp = 5 * time.Second

var errTooLate = errors.New("the answer came too late to be of use; the machine may be too busy for its validity")

var errNoReturn = errors.New("it has panicked or ended its goroutine")

// right is what differs between leadership, a lock and a run. Each value serves one hold.
type right interface {
	// take asks until it has a usable grant.
	take(ctx context.Context) (grant, error)
	// renew sends one request. An ErrLost is final.
	renew(ctx context.Context, last grant) (grant, error)
	// pause is the time until the next renewal. The error is that of the last one.
	pause(last grant, err error) time.Duration
	giveBack(ctx context.Context, how ending)
}

type ending int

const (
	notStarted ending = iota
	completed
	failed
	lost
	// A loss after which the work has failed, and whose cause was an expiry.
	failedLate
	cancelled
)

func (e ending) isLoss() bool { return e == lost || e == failedLate }

// run takes the right, runs the work, and gives the right back.
func (c *call) run(ctx context.Context, r right, work Work) (how ending, err error) {
	defer c.close()
	if ctx.Err() != nil {
		return notStarted, ctx.Err()
	}
	first, err := r.take(ctx)
	if err != nil || ctx.Err() != nil {
		if err == nil || c.isOpenEnded && ctx.Err() != nil {
			r.giveBack(ctx, notStarted)
			err = ctx.Err()
		}
		return notStarted, c.givesUp(err)
	}

	workCtx, hold := newHold(ctx, first, c.expiry())
	if hold.isTimeless = c.double != nil; hold.isTimeless {
		c.double.OnLoss(func() { hold.end(newError(ErrLost, "%s is lost: the test has taken it away", c.what)) })
	}
	stopKeeping := c.keep(ctx, r, hold, first)
	// These stay after a panic or runtime.Goexit.
	how, err = failed, errNoReturn
	defer func() {
		hold.end(context.Canceled)
		stopKeeping()
		r.giveBack(ctx, how)
	}()
	defer func() {
		if err == errNoReturn && ctx.Err() != nil {
			how = cancelled
		} else if how == failed {
			c.log.Error("bellwether: the work has failed, so the call ends", "error", err)
		}
	}()
	err = work(workCtx, hold)

	reason := hold.end(context.Canceled)
	isLost := reason != context.Canceled
	switch {
	case isLost && (err == nil || errors.Is(err, reason) || errors.Is(err, context.Canceled)):
		return lost, reason
	case isLost:
		// Work that is stopped can fail in any way, as a command does with "signal: killed".
		c.log.Warn("bellwether: the work has failed after its hold had ended", "error", err)
		if err = fmt.Errorf("%w; the work then failed: %w", reason, err); reason == hold.expired {
			return failedLate, err
		}
		return lost, err
	case ctx.Err() != nil && err == nil:
		return cancelled, ctx.Err() // The work may have stopped early, so this is no success.
	case ctx.Err() != nil && errors.Is(err, ctx.Err()):
		return cancelled, err
	case ctx.Err() != nil:
		if !isCancellation(ctx, err) {
			c.log.Warn("bellwether: the work has failed after it was stopped", "error", err)
		}
		return cancelled, fmt.Errorf("%w; the work then returned: %w", ctx.Err(), err)
	case err != nil:
		return failed, err
	}
	return completed, nil
}

// runOnce is run for a call that a loss ends.
func (c *call) runOnce(ctx context.Context, r right, work Work) (ending, error) {
	how, err := c.run(ctx, r, work)
	if how.isLoss() {
		c.log.Error("bellwether: the call gives up", "error", err)
	}
	return how, err
}

func (c *call) expiry() error {
	return newError(ErrLost, "%s is lost: it was not renewed in time; the sidecar at %s or its store was away, "+
		"or this process was paused", c.what, c.address.text)
}

// isCancellation says whether the work has only obeyed ctx.
func isCancellation(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
}

// keep renews the right until stop is called or a refusal is final. It goes on after the hold has ended or the
// caller has cancelled, so that work that stops slowly still keeps others out.
func (c *call) keep(caller context.Context, r right, hold *Hold, last grant) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Add(3)
	go func() {
		defer running.Done()
		c.remindOfStop(ctx, caller, hold)
	}()
	go func() {
		defer running.Done()
		if hold.watch(ctx) {
			c.log.Warn("bellwether: the right was not renewed in time; the work must stop", "term", hold.Term)
		}
		if l, leads := r.(*leadership); leads && hold.isOutlastedBy(ctx) {
			l.warnOfLateWork()
		}
	}()
	go func() {
		defer running.Done()
		var err error
		for sleep(ctx, r.pause(last, err)) == nil {
			var next grant
			switch next, err = r.renew(ctx, last); {
			case ctx.Err() != nil:
			case errors.Is(err, ErrLost):
				c.succeeded()
				hold.end(err)
				return
			case err != nil:
				c.failed(err)
			default:
				c.succeeded()
				hold.extend(next)
				last = next
			}
		}
	}()
	return func() {
		cancel()
		running.Wait()
	}
}

// remindOfStop warns if the work goes on with a valid hold long after the caller has cancelled.
func (c *call) remindOfStop(work, caller context.Context, hold *Hold) {
	select {
	case <-work.Done():
	case <-caller.Done():
	}
	if sleep(work, slowCleanUp) == nil && hold.Valid() {
		c.log.Warn("bellwether: the work has not returned " + slowCleanUp.String() + " after the call was cancelled; " +
			"hold.Valid() stays true until it returns, so a loop must also check ctx.Err()")
	}
}

// untilRenewal leaves time for two more tries before the hold ends.
func (g grant) untilRenewal() time.Duration {
	return max(time.Until(g.from.Add(g.validity/4)), shortestRenewal)
}
