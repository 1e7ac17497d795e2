package bellwether

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

const (
	// The sidecar gives itself this long for a request, not counting its wait.
	answerTimeout = 5 * time.Second
	// A sidecar that hangs is noticed after a request's wait, so that must not be much longer.
	longestWait = 30 * time.Second
	// It leaves several tries within an answer of 1 s, and costs a sidecar little.
	retryPause = 100 * time.Millisecond
	// A right that is not given back expires, so it is not worth a longer delay of the caller.
	giveBackTimeout = time.Second
	// A restart of the sidecar is quicker, and needs no warning.
	warnAfter = time.Second
	// An outage stays visible in a log without filling it.
	warnEvery = time.Minute
)

// call is one use of Lead, Lock, Once or Shards.
type call struct {
	connection
	sidecar      *Sidecar
	what         string
	log          *slog.Logger
	began        time.Time
	startTimeout time.Duration
	failingSince time.Time
	warnedAt     time.Time
}

// answer has the fields of all routes. A pointer tells a missing field from 0.
type answer struct {
	Error       string
	Term        *uint64
	Epoch       uint64
	Index       int
	Owner       string
	Version     string
	Holder      string
	State       string
	Trouble     string
	Yours       *bool
	By          string
	Slot        time.Time
	Report      string
	Warning     string
	Shards      []listed
	Stopping    []listed
	Waited      milliseconds  `json:"waited_ms"`
	ValidFor    milliseconds  `json:"valid_for_ms"`
	StoppingFor milliseconds  `json:"stopping_for_ms"`
	KnownIn     *milliseconds `json:"known_in_ms"`
	AskAgainIn  *milliseconds `json:"ask_again_in_ms"`

	status     int
	sent       time.Time
	retryAfter bool
}

// With 32 bits, no sum of such times overflows a time.Duration.
type milliseconds uint32

func (m milliseconds) duration() time.Duration { return time.Duration(m) * time.Millisecond }

func (s *Sidecar) newCall(what string, work Work) (*call, error) {
	address, err := s.address()
	if work == nil {
		err = newError(ErrSetting, "%s: the work is nil; pass a function", what)
	} else if s.StartTimeout < 0 {
		err = newError(ErrSetting, "Sidecar.StartTimeout: %v is negative; leave it out for %v",
			s.StartTimeout, defaultStartTimeout)
	}
	if err != nil {
		return nil, s.givesUp(what, err)
	}
	c := &call{
		address:      address,
		sidecar:      s,
		what:         what,
		log:          s.logger(what).With("api", address.text),
		began:        time.Now(),
		startTimeout: cmp.Or(s.StartTimeout, defaultStartTimeout),
	}
	if s.double != nil {
		c.double = s.double()
	}
	return c, nil
}

func (c *call) givesUp(err error) error { return c.sidecar.givesUp(c.what, err) }

// ask fails with ErrSetting if it is useless to ask again.
func (c *call) ask(ctx context.Context, method, target string, timeout time.Duration) (answer, error) {
	a := answer{sent: time.Now()}
	response, body, err := c.exchange(ctx, method, target, timeout)
	if errors.Is(err, errNotHTTP) || errors.Is(err, errTooLong) {
		return a, c.noSidecar(err.Error())
	} else if err != nil {
		return a, err
	}
	a.status, a.retryAfter = response.StatusCode, response.Header.Get("Retry-After") != ""
	switch {
	case a.status == http.StatusNoContent:
	case a.status == http.StatusNotFound || a.status == http.StatusMethodNotAllowed:
		return a, c.tooOld()
	case json.Unmarshal(body, &a) != nil:
		return a, c.unexpected(a)
	case a.Error != "" && (a.status == http.StatusBadRequest || a.status == http.StatusForbidden):
		return a, newError(ErrSetting, "%s: %s refuses: %s", c.what, c.address.text, a.Error)
	}
	return a, nil
}

// failure is the error for an answer that its route has no use for.
func (c *call) failure(a answer) error {
	if a.status < http.StatusInternalServerError || a.Error == "" {
		return c.unexpected(a)
	}
	c.noteAnswer()
	return errors.New(a.Error)
}

func (c *call) unexpected(a answer) error {
	return c.noSidecar(fmt.Sprintf("it has the status %d and an unknown body", a.status))
}

func (c *call) noSidecar(why string) error {
	return newError(ErrSetting, "the answer of %s is not a sidecar's: %s; set BELLWETHER_API to the sidecar's --http",
		c.address.text, why)
}

func (c *call) tooOld() error {
	return newError(ErrSetting, "%s needs Bellwether 0.6.0 or newer at %s; upgrade the sidecar, "+
		"or set BELLWETHER_API to its --http", c.what, c.address.text)
}

func (c *call) noteAnswer() { c.sidecar.answered.Store(c.address.text) }

func (c *call) hasAnswered() bool { return c.sidecar.answered.Load() == c.address.text }

func (c *call) succeeded() {
	c.noteAnswer()
	c.failingSince = time.Time{}
}

func (c *call) failed(cause error) {
	now := time.Now()
	if c.failingSince.IsZero() {
		c.failingSince, c.warnedAt = now, time.Time{}
	}
	// A request that has timed out has been failing for seconds.
	var network net.Error
	isLasting := now.Sub(c.failingSince) >= warnAfter || errors.As(cause, &network) && network.Timeout()
	if isLasting && now.Sub(c.warnedAt) >= warnEvery {
		c.warnedAt = now
		c.log.Warn("bellwether: requests to the sidecar fail; trying again", "error", cause)
	}
}

// retry pauses after a failed request to take a right. It returns an error if the call must end instead.
// A zero limit is none.
func (c *call) retry(ctx context.Context, cause error, pause time.Duration, limit time.Time) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.Is(cause, ErrSetting) {
		return cause
	}
	fix := "see the sidecar's log"
	if !c.hasAnswered() {
		limit, fix = c.began.Add(c.startTimeout), "start the sidecar, or set BELLWETHER_API to its address"
	}
	if !limit.IsZero() {
		if pause = min(pause, time.Until(limit)); pause <= 0 {
			return newError(ErrUnavailable, "%s: gave up on %s after %v: %v; %s",
				c.what, c.address.text, time.Since(c.began).Round(time.Millisecond), cause, fix)
		}
	}
	c.failed(cause)
	return sleep(ctx, pause)
}

// release tries twice, because the sidecar may have closed a connection that was idle.
func (c *call) release(target string) {
	for range 2 {
		if _, _, err := c.exchange(context.Background(), http.MethodDelete, target, giveBackTimeout); err == nil {
			return
		}
	}
}

func sleep(ctx context.Context, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// inQuery rounds up, so that no wait ends early.
func inQuery(d time.Duration) string {
	return fmt.Sprintf("%dms", (d + time.Millisecond - 1).Milliseconds())
}

func newUUID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		panic(err) // As Go itself does since 1.24. Two owners with the same id would both get the right.
	}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // Version 4 of RFC 9562.
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}
