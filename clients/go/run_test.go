package bellwether

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// wantNothingLeft is for tests that are not parallel.
func wantNothingLeft(t *testing.T) {
	stacks := make([]byte, 1<<20)
	eventually(t, "the goroutines end", func() bool {
		return !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "(*call)")
	})
}

func TestEachEndOfTheWorkGivesBack(t *testing.T) {
	own := errors.New("the work failed")
	type cancel = context.CancelFunc
	for name, end := range map[string]struct {
		do       func(cancel) error
		want     error
		panics   any
		exitCode string
		outcome  string
	}{
		"nil":                  {func(cancel) error { return nil }, nil, nil, "0", ""},
		"error":                {func(cancel) error { return own }, own, nil, "1", "failed"},
		"own cancellation":     {func(cancel) error { return context.Canceled }, context.Canceled, nil, "1", "failed"},
		"panic":                {func(cancel) error { panic(own) }, nil, own, "1", "failed"},
		"Goexit":               {func(cancel) error { runtime.Goexit(); return own }, nil, nil, "1", "failed"},
		"cancelled, nil":       {func(c cancel) error { c(); return nil }, context.Canceled, nil, "", "cancelled"},
		"cancelled, its error": {func(c cancel) error { c(); return context.Canceled }, context.Canceled, nil, "", "cancelled"},
		"cancelled, own error": {func(c cancel) error { c(); return own }, own, nil, "", "cancelled"},
		"cancelled, panic":     {func(c cancel) error { c(); panic(own) }, nil, own, "", "cancelled"},
	} {
		t.Run(name, func(t *testing.T) {
			forEachKind(t, func(t *testing.T, k kind) {
				s := serve(t, lasting)
				ctx, cancel := context.WithCancel(background)
				defer cancel()
				var hold *Hold
				var workCtx context.Context
				var err error
				panicked := make(chan any)
				go func() {
					defer func() { panicked <- recover() }()
					err = k.call(ctx, s.Sidecar, func(ctx context.Context, h *Hold) error {
						if workCtx, hold = ctx, h; !h.Valid() || h.Term != 7 || len(s.seen(k.giveBack)) > 0 {
							t.Errorf("valid: %v, term %d, %q", h.Valid(), h.Term, s.seen(""))
						}
						return end.do(cancel)
					})
				}()
				if value := <-panicked; value != end.panics || !errors.Is(err, end.want) {
					t.Errorf("panic %v, error %v", value, err)
				}
				if err != nil && ctx.Err() != nil {
					wantError(t, err, context.Canceled)
				}
				if hold.Valid() || workCtx.Err() == nil {
					t.Error("the hold outlasts the work")
				}
				request := s.await(k.giveBack)
				if k.name == "once" && parameter(request, "exit_code") != end.exitCode {
					t.Error(request)
				}
				if k.name == "leadership" && parameter(request, "outcome") != end.outcome {
					t.Error(request)
				}
				if isLogged := len(s.seen("the work has failed, so")) > 0; isLogged != (end.exitCode == "1") {
					t.Error(s.seen(""))
				}
				wantNothingLeft(t)
			})
		})
	}
}

func TestCancelledBeforeTheCall(t *testing.T) {
	forEachKind(t, func(t *testing.T, k kind) {
		s := serve(t, lasting)
		ctx, cancel := context.WithCancel(background)
		cancel()
		wantError(t, k.call(ctx, s.Sidecar, never(t)), context.Canceled)
		if s.connections.Load() != 0 {
			t.Error("it has connected")
		}
	})
}

func TestCancelledWhileATakeIsOnItsWay(t *testing.T) {
	forEachKind(t, func(t *testing.T, k kind) {
		ctx, cancel := context.WithCancel(background)
		s := serve(t, func(*http.Request) reply { cancel(); return reply{} })
		wantError(t, k.call(ctx, s.Sidecar, never(t)), context.Canceled)
		take, back := s.await(""), s.await(k.giveBack)
		if idOf(take) != idOf(back) || parameter(back, "exit_code") != "" {
			t.Errorf("%s, then %s", take, back)
		}
		wantNothingLeft(t)
	})
}

func TestCancelledBetweenTwoTries(t *testing.T) {
	ctx, cancel := context.WithCancel(background)
	s := serve(t, always(reply{503, `{"error":"wait","ask_again_in_ms":3600000,"warning":"cancel now"}`}))
	s.Logger = loggerThatCalls(cancel)
	ran, err := s.Once(ctx, hourly, never(t))
	if wantError(t, err, context.Canceled); ran {
		t.Error("it says that the work ran")
	}
}

func TestTheCallersDeadlineIsPassedOn(t *testing.T) {
	forEachKind(t, func(t *testing.T, k kind) {
		ctx, cancel := context.WithTimeout(background, 20*time.Millisecond)
		defer cancel()
		wantError(t, k.call(ctx, serve(t, lasting).Sidecar, untilDone), context.DeadlineExceeded)
	})
}

func TestTheLossIsSignalledWhileARenewalHangs(t *testing.T) {
	t.Parallel()
	s := serve(t, grants(200, reply{}))
	err := s.Lock(background, "a", func(ctx context.Context, _ *Hold) error {
		<-ctx.Done()
		wantError(t, context.Cause(ctx), ErrLost)
		return fmt.Errorf("import: %w", ctx.Err())
	})
	wantError(t, err, ErrLost, "not renewed in time")
	s.await("the work must stop")
	s.await("DELETE")
}

func TestWorkThatStopsSlowlyStillKeepsOthersOut(t *testing.T) {
	t.Parallel()
	s := serve(t, func(r *http.Request) reply { return granted(r, 100) })
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	err := s.Lock(ctx, "a", func(_ context.Context, hold *Hold) error {
		cancel()
		hold.pass(time.Hour)
		s.awaitMore("&term=7", len(s.seen("&term=7"))+2)
		if hold.Valid() || len(s.seen("DELETE")) > 0 {
			t.Errorf("valid: %v, %q", hold.Valid(), s.seen("DELETE"))
		}
		return nil
	})
	wantError(t, err, ErrLost)
}

func TestALossIsReportedWhateverTheWorkReturns(t *testing.T) {
	forEachKind(t, func(t *testing.T, k kind) {
		if k.name == "leadership" {
			return // TestOnlyAnErrorWithinTheHoldEndsLead
		}
		s := serve(t, lasting)
		var own error
		err := k.call(background, s.Sidecar, func(ctx context.Context, hold *Hold) error {
			command := exec.CommandContext(ctx, "sleep", "600")
			if err := command.Start(); err != nil {
				return err
			}
			hold.pass(time.Hour)
			hold.Valid()
			own = command.Wait()
			return own
		})
		wantError(t, err, ErrLost, "is lost", "signal: killed")
		wantError(t, err, own)
		if len(s.seen("is lost")) == 0 || parameter(s.await(k.giveBack), "exit_code") != "" {
			t.Error(s.seen(""))
		}
	})
}

func TestEachCallLogsThatItGivesUp(t *testing.T) {
	shards := kind{name: "shards", call: func(ctx context.Context, s *Sidecar, work Work) error {
		return s.Shards(ctx, "a", 1, work)
	}}
	for _, k := range append(kinds, shards) {
		t.Run(k.name, func(t *testing.T) {
			s := serve(t, always(reply{403, `{"error":"the reason"}`}))
			away := &Sidecar{API: "unix:" + t.TempDir() + "/none", StartTimeout: time.Millisecond, Logger: s.Logger}
			wantError(t, k.call(background, s.Sidecar, never(t)), ErrSetting)
			wantError(t, k.call(background, away, never(t)), ErrUnavailable)
			wantError(t, k.call(background, &Sidecar{API: "wrong", Logger: s.Logger}, never(t)), ErrSetting)
			if len(s.seen("gives up")) != 3 {
				t.Error(s.seen(""))
			}
		})
	}
}

func TestAFailedTakeIsRepeatedWithTheSameID(t *testing.T) {
	t.Parallel()
	forEachKind(t, func(t *testing.T, k kind) {
		var count atomic.Int32
		s := serve(t, func(r *http.Request) reply {
			if count.Add(1) == 1 {
				return storeAway
			}
			return lasting(r)
		})
		wantError(t, k.call(background, s.Sidecar, nothing), nil)
		if requests := s.seen(" /"); idOf(requests[0]) != idOf(requests[1]) {
			t.Error(requests)
		}
	})
}
