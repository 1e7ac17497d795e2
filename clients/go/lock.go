package bellwether

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// The sidecar's defaults and limits.
const (
	defaultValidFor  = 5 * time.Second
	shortestValidFor = 10 * time.Millisecond
	longestValidFor  = time.Hour
	longestName      = 200
	longestProgram   = 64
	mostHolders      = 1024
)

// After a holder is known to be dead, the sidecar still has to write to the store.
const doubtSlack = time.Second

// Lock waits for the lock with this name, runs work, and releases the lock. Any replica can take it, leader or not.
// The name has 1 to 200 bytes. The lock is not re-entrant.
//
// Lock returns nil only if the work returned nil while it held the lock and ctx was not done. Its own errors are
// [ErrSetting], [ErrUnavailable], [ErrBusy] and [ErrLost]. A loss is an ErrLost, whatever the work then returns.
func Lock(ctx context.Context, name string, work Work, options ...LockOption) error {
	return packageSidecar().Lock(ctx, name, work, options...)
}

// Lock is [Lock] with this sidecar.
func (s *Sidecar) Lock(ctx context.Context, name string, work Work, options ...LockOption) error {
	c, err := s.newCall(fmt.Sprintf("the lock %q", name), work)
	if err != nil {
		return err
	}
	l := &lock{call: c, target: "/locks/" + inPath(name) + "?owner=" + newUUID(), of: 1, validFor: defaultValidFor}
	for _, option := range options {
		if option != nil {
			option.applyTo(l)
		}
	}
	if err := l.validate(name); err != nil {
		return c.givesUp(err)
	}
	_, err = c.runOnce(ctx, l, work)
	return err
}

type lock struct {
	*call
	target   string
	wait     *time.Duration
	of       int
	validFor time.Duration
	// The name of an option that is only for shards.
	wrongOption string
}

const wrongName = "the name is not valid; use 1 to 200 bytes of UTF-8 without control characters"

// isName says whether a lock or a group of shards can have this name.
func isName(name string) bool {
	return name != "" && len(name) <= longestName && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, unicode.IsControl)
}

// In a path, "+" is no space.
func inPath(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

// thisProcess lets `bellwether status` show who holds a lock. Arguments are left out: they may be secret.
func thisProcess() string {
	program := "-"
	if len(os.Args) > 0 {
		program = filepath.Base(os.Args[0])
	}
	return fmt.Sprintf("pid=%d&program=%s", os.Getpid(), url.QueryEscape(program[:min(len(program), longestProgram)]))
}

func (l *lock) validate(name string) error {
	var why string
	switch {
	case !isName(name):
		why = wrongName
	case l.wrongOption != "":
		why = l.wrongOption + " is not for Lock; leave it out"
	case l.wait != nil && *l.wait < 0:
		why = fmt.Sprintf("Wait: %v is negative; use 0 for no wait, or leave it out for no limit", *l.wait)
	case l.of < 1 || l.of > mostHolders:
		why = fmt.Sprintf("Of: %d is out of range; use 1 to %d", l.of, mostHolders)
	case l.validFor < shortestValidFor || l.validFor > longestValidFor:
		why = fmt.Sprintf("ValidFor: %v is out of range; use 10 ms to 1 h", l.validFor)
	default:
		return nil
	}
	return newError(ErrSetting, "%s: %s", l.what, why)
}

// post returns no error for a grant and for the status that the caller expects as a refusal.
func (l *lock) post(ctx context.Context, query string, wait time.Duration, refusal int) (answer, error) {
	a, err := l.ask(ctx, http.MethodPost, l.target+query+"&valid_for="+inQuery(l.validFor), wait+answerTimeout)
	isGrant := a.status == http.StatusOK && a.Term != nil && a.ValidFor > 0
	if err == nil && !isGrant && (a.status != refusal || a.Error == "") {
		err = l.failure(a)
	}
	return a, err
}

// waitLeft is how long the next request may wait.
func (l *lock) waitLeft() time.Duration {
	if l.wait == nil {
		return longestWait
	}
	return min(max(*l.wait-time.Since(l.began), 0), longestWait)
}

func (l *lock) take(ctx context.Context) (grant, error) {
	var limit time.Time
	if l.wait != nil {
		limit = l.began.Add(max(*l.wait, l.startTimeout))
	}
	hasDoubted := false
	for {
		wait := l.waitLeft()
		isFirstContact := !l.hasAnswered()
		if isFirstContact {
			wait = 0 // Else an address that never answers would be noticed only after the wait.
		}
		query := fmt.Sprintf("&%s&of=%d&wait=%s", thisProcess(), l.of, inQuery(wait))
		a, err := l.post(ctx, query, wait, http.StatusConflict)
		if err == nil && a.status == http.StatusOK {
			if a.grant().isUsable() {
				l.succeeded()
				return a.grant(), nil
			}
			l.noteAnswer()
			err = errTooLate
		}
		// After the wait only one unknown result counts. Else holders that die in turn could keep the caller for ever.
		if a.KnownIn != nil && l.wait != nil && (!hasDoubted || l.waitLeft() > 0) {
			limit, hasDoubted = later(limit, time.Now().Add(a.KnownIn.duration()+doubtSlack)), l.waitLeft() == 0
		}
		if err != nil {
			err = l.retry(ctx, err, retryPause, limit)
		} else if l.succeeded(); l.waitLeft() == 0 {
			busy := newError(ErrBusy, "%s is busy: %s; try later, or wait longer than %v", l.what, a.Error, *l.wait)
			busy.Holder = a.Holder
			err = busy
		} else if !isFirstContact {
			err = sleep(ctx, retryPause-time.Since(a.sent))
		}
		if err != nil {
			return grant{}, err
		}
	}
}

func (l *lock) renew(ctx context.Context, last grant) (grant, error) {
	a, err := l.post(ctx, fmt.Sprintf("&term=%d", last.term), 0, http.StatusPreconditionFailed)
	if err != nil {
		return grant{}, err
	}
	if a.status != http.StatusOK || *a.Term != last.term || a.Epoch != last.epoch {
		return grant{}, newError(ErrLost, "%s is lost: the sidecar has ended term %d; see its log", l.what, last.term)
	}
	return a.grant(), nil
}

func (l *lock) pause(last grant, err error) time.Duration {
	if err != nil {
		return retryPause
	}
	return last.untilRenewal()
}

func (l *lock) giveBack(context.Context, ending) { l.release(l.target) }
