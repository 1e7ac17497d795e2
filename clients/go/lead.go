package bellwether

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"
)

// Lead waits until this process leads, and runs work. Of all processes on the leading replica, one leads at a time.
//
// To lose the leadership is no error: the work's context is cancelled, and Lead runs the work again when this process
// leads again. Lead returns when the work returns or fails while it still leads, or when ctx is done.
// After an error, a panic or a cancellation, another replica takes over unless this one has another worker.
// All calls share one leadership.
//
// When the sidecar resigns or shuts down, the next leader waits until the work has returned ([StopWithin]).
//
// Its own errors are [ErrSetting], and [ErrUnavailable] if the sidecar has never answered. It logs them, and
// an error of the work, so a go statement loses neither.
func Lead(ctx context.Context, work Work) error { return packageSidecar().Lead(ctx, work) }

// Lead is [Lead] with this sidecar.
func (s *Sidecar) Lead(ctx context.Context, work Work) error { return s.LeadWith(ctx, work) }

// LeadWith is [Lead] with the option [StopWithin].
func LeadWith(ctx context.Context, work Work, options ...Option) error {
	return packageSidecar().LeadWith(ctx, work, options...)
}

// LeadWith is [LeadWith] with this sidecar.
func (s *Sidecar) LeadWith(ctx context.Context, work Work, options ...Option) error {
	c, err := s.newCall("leadership", work)
	if err != nil {
		return err
	}
	limit, err := stopWithinOf(c.what, options)
	if err != nil {
		return c.givesUp(err)
	}
	defer s.leaders.Add(-1)
	if s.leaders.Add(1) > 1 {
		c.log.Warn("bellwether: this process has another call of Lead, and only one can lead; " +
			"start all work in one call, or give each work a lock of its own")
	}
	for last := (*Hold)(nil); ; {
		l := &leadership{call: c, owner: newUUID(), stopWithin: limit, last: last}
		how, err := c.run(ctx, l, func(ctx context.Context, hold *Hold) error {
			l.hold = hold
			return work(ctx, hold)
		})
		if !how.isLoss() {
			return err
		}
		last = l.hold
	}
}

func stopWithinOf(what string, options []Option) (time.Duration, error) {
	limit := defaultStopWithin
	for _, option := range options {
		if given, isKnown := option.(stopWithin); isKnown {
			limit = time.Duration(given)
		} else if option != nil {
			return 0, newError(ErrSetting, "%s: the only option is StopWithin; leave out ValidFor and MaxConcurrent", what)
		}
	}
	return limit, validateStopWithin(what, limit)
}

type leadership struct {
	*call
	owner      string
	hold       *Hold
	stopWithin time.Duration
	// Whether other settings would have made the sidecar wait longer for the work.
	isPlannedStop atomic.Bool
	// The hold that this call has lost before, or nil.
	last *Hold
	// The version of the last answer. Without it, the next answer comes at once.
	seen string
	// Whether the sidecar had no room for the last request to wait.
	isCrowded bool
}

func (l *leadership) poll(ctx context.Context, wait time.Duration, query url.Values) (answer, error) {
	query.Set("owner", l.owner)
	if l.seen == "" {
		wait = 0
	} else {
		query.Set("seen", l.seen)
		query.Set("wait", inQuery(wait))
	}
	l.seen = ""
	a, err := l.ask(ctx, http.MethodGet, "/leader?"+query.Encode(), wait+answerTimeout)
	switch {
	case err != nil:
		return a, err
	case a.Version == "" || a.Term == nil || a.status != http.StatusOK && a.status != http.StatusServiceUnavailable:
		return a, l.failure(a)
	case a.Owner != l.owner:
		return a, l.tooOld()
	}
	l.seen, l.isCrowded = a.Version, a.retryAfter
	return a, nil
}

func (l *leadership) take(ctx context.Context) (grant, error) {
	for {
		a, err := l.poll(ctx, longestWait, url.Values{})
		if err == nil && a.status == http.StatusOK {
			l.noteAnswer()
			g := a.grant()
			isRemainder := l.last != nil && l.last.Term == g.term && l.last.Epoch == g.epoch && l.last.isRemainder(g)
			if isRemainder || g.validity < shortestStart {
				err = fmt.Errorf("the answer is valid for only %v; the sidecar may not reach its store", g.validity)
			} else if !g.isUsable() {
				err = errTooLate
			} else {
				l.succeeded()
				return g, nil
			}
			l.seen = "" // A better answer has the same version.
		}
		if err != nil {
			err = l.retry(ctx, err, retryPause, time.Time{})
		} else if l.succeeded(); l.isCrowded {
			err = sleep(ctx, retryPause)
		}
		if err != nil {
			return grant{}, err
		}
	}
}

// renew waits in the sidecar and not here, so that it hears of a stand-down at once.
func (l *leadership) renew(ctx context.Context, last grant) (grant, error) {
	a, err := l.poll(ctx, max(last.validity/4, shortestRenewal), url.Values{"stop_within": {inQuery(l.stopWithin)}})
	switch {
	case a.status == http.StatusServiceUnavailable:
		return l.stepDown(a, last)
	case err != nil:
		return grant{}, err
	case *a.Term != last.term || a.Epoch != last.epoch:
		return grant{}, newError(ErrLost, "leadership is lost: term %d is over", last.term)
	}
	return a.grant(), nil
}

// stepDown reads a 503, which is final unless the sidecar waits for the work.
func (l *leadership) stepDown(a answer, last grant) (grant, error) {
	reason := newError(ErrLost, "leadership is lost: this process no longer leads")
	if a.StoppingFor > 0 || l.stopWithin == 0 {
		l.isPlannedStop.Store(true)
	}
	if a.StoppingFor == 0 {
		return grant{}, reason
	}
	last.from, last.validity, last.stopping = a.sent.Add(a.Waited.duration()), a.StoppingFor.duration(), reason
	return last, nil
}

func (l *leadership) warnOfLateWork() {
	advice := "the sidecar could not wait for it, so make it stop sooner, or fence its writes"
	if l.isPlannedStop.Load() {
		advice = "make it stop sooner, or raise the shorter of StopWithin and the sidecar's --drain-timeout"
	}
	l.log.Warn("bellwether: the work has not returned in time, and another process may lead; " + advice)
}

func (l *leadership) pause(last grant, err error) time.Duration {
	if err != nil {
		return retryPause
	} else if l.isCrowded || last.stopping != nil {
		return min(retryPause, last.untilRenewal())
	}
	return 0
}

// Without an outcome, the sidecar takes it that no work is left, and keeps the lead.
func (l *leadership) giveBack(ctx context.Context, how ending) {
	target := "/leader?owner=" + l.owner
	// One short hold is no failure: the sidecar may have been away.
	isShortAgain := how == lost && l.last != nil && l.last.isShort() && l.hold.isShort()
	if ctx.Err() != nil {
		target += "&outcome=cancelled"
	} else if how == failed || how == failedLate || isShortAgain {
		target += "&outcome=failed"
	}
	l.release(target)
}
