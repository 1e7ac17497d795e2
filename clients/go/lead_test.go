package bellwether

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestTheWorkRunsAgainAfterALoss(t *testing.T) {
	for name, refusal := range map[string][2]int{"stand-down": {503, 7}, "another term": {200, 8}} {
		t.Run(name, func(t *testing.T) {
			var holds atomic.Int32
			s := serve(t, func(r *http.Request) reply {
				if isRenewal(r) && holds.Load() < 2 {
					return leader(r, refusal[0], refusal[1], 3_600_000)
				}
				return lasting(r)
			})
			ctx, cancel := context.WithCancel(background)
			defer cancel()
			err := s.Lead(ctx, func(ctx context.Context, _ *Hold) error {
				if holds.Add(1) == 1 {
					<-ctx.Done()
					wantError(t, context.Cause(ctx), ErrLost)
					return errors.New("signal: killed")
				}
				cancel()
				return nil
			})
			wantError(t, err, context.Canceled)
			s.awaitMore("DELETE", 1)
			if backs := s.seen("DELETE"); holds.Load() != 2 || idOf(backs[0]) == idOf(backs[len(backs)-1]) ||
				parameter(backs[0], "outcome") != "" {
				t.Errorf("%d holds, %q", holds.Load(), backs)
			}
		})
	}
}

func TestOnlyAnErrorWithinTheHoldEndsLead(t *testing.T) {
	s, holds := serve(t, lasting), 0
	late, own := errors.New("signal: killed"), errors.New("its own")
	wantError(t, s.Lead(background, func(_ context.Context, hold *Hold) error {
		if holds++; holds > 1 {
			return own
		}
		hold.pass(time.Hour)
		return late
	}), own)
	s.await(late.Error())
}

func TestAfterAnExpiryTheWorkStartsOnlyWithARenewalOrANewTerm(t *testing.T) {
	t.Parallel()
	// The term and the minutes of each answer.
	answers := [][2]int{{7, 60}, {7, 15}, {7, 15}, {7, 60}, {7, 15}, {8, 12}}
	var count atomic.Int32
	s := serve(t, func(r *http.Request) reply {
		if isRenewal(r) {
			return reply{}
		}
		next := answers[count.Add(1)-1]
		return leader(r, 200, next[0], next[1]*60_000)
	})
	var starts []int32
	wantError(t, s.Lead(background, func(_ context.Context, hold *Hold) error {
		if starts = append(starts, count.Load()); len(starts) < 3 {
			hold.pass(45 * time.Minute)
		}
		return nil
	}), nil)
	if !slices.Equal(starts, []int32{1, 4, 6}) {
		t.Errorf("the work has started with the answers %v", starts)
	}
}

func TestShortHoldsInARowAndAnErrorAfterAnExpiryAreFailures(t *testing.T) {
	const short, long = time.Second, time.Minute
	s, ends := serve(t, lasting), []struct {
		lasts time.Duration
		err   error
	}{{short, context.Canceled}, {short, context.Canceled}, {short, nil}, {long, nil}, {long, nil}, {short, nil},
		{long, errors.New("its own")}}
	wantError(t, s.Lead(background, func(_ context.Context, hold *Hold) (err error) {
		if len(ends) > 0 {
			hold.expireAfter(ends[0].lasts)
			err, ends = ends[0].err, ends[1:]
		}
		return err
	}), nil)
	var outcomes []string
	for _, request := range s.seen("DELETE") {
		outcomes = append(outcomes, parameter(request, "outcome"))
	}
	if strings.Join(outcomes, ",") != ",failed,failed,,,,failed," {
		t.Errorf("%q", outcomes)
	}
}

func TestASecondLeadInOneProcessWarns(t *testing.T) {
	s := serve(t, lasting)
	wantError(t, s.Lead(background, func(ctx context.Context, _ *Hold) error { return s.Lead(ctx, nothing) }), nil)
	wantError(t, s.Lead(background, nothing), nil)
	if warnings := s.seen("only one"); len(warnings) != 1 {
		t.Error(warnings)
	}
}

func TestAStandbyWaitsInTheSidecar(t *testing.T) {
	s := serve(t, func(r *http.Request) reply {
		if r.FormValue("seen") == "" {
			return leader(r, 503, 6, 0)
		} else if r.FormValue("seen") == "v503" && r.FormValue("wait") == "30000ms" {
			return leader(r, 200, 7, 3_600_000)
		}
		return reply{}
	})
	wantError(t, s.Lead(background, func(context.Context, *Hold) error {
		s.await("seen=v200&stop_within=30000ms&wait=900000ms")
		return nil
	}), nil)
}

func TestAShortAnswerStartsNoWork(t *testing.T) {
	t.Parallel()
	var count atomic.Int32
	s := serve(t, func(r *http.Request) reply {
		if count.Add(1) == 1 {
			return leader(r, 200, 6, 99)
		}
		return lasting(r)
	})
	wantError(t, s.Lead(background, func(_ context.Context, hold *Hold) error {
		if second := s.seen("GET")[1]; hold.Term != 7 || strings.Contains(second, "seen") {
			t.Errorf("term %d, %s", hold.Term, second)
		}
		return nil
	}), nil)
}

func TestASidecarWithoutRoomToWaitGetsNoBusyLoop(t *testing.T) {
	t.Parallel()
	for _, status := range []int{200, 503} {
		ctx, cancel := context.WithCancel(background)
		var count atomic.Int32
		s := serve(t, func(r *http.Request) reply {
			if count.Add(1) == 3 {
				cancel()
			}
			answer := leader(r, status, 7, 3_600_000)
			return reply{status, `{"name":"crowded",` + answer.body[1:]}
		})
		start := time.Now()
		if wantError(t, s.Lead(ctx, untilDone), context.Canceled); time.Since(start) < 2*retryPause {
			t.Errorf("%d: three requests in %v", status, time.Since(start))
		}
	}
}

func TestALongPollThatEndsInOneFailureDoesNotWarn(t *testing.T) {
	t.Parallel()
	var count atomic.Int32
	s := serve(t, func(r *http.Request) reply {
		if count.Add(1) == 1 {
			time.Sleep(warnAfter)
			return reply{503, `{"error":"this sidecar is stopping"}`}
		}
		return lasting(r)
	})
	if wantError(t, s.Lead(background, nothing), nil); len(s.seen("is stopping")) > 0 {
		t.Error(s.seen("WARN"))
	}
}

func TestAPlannedStopIsRenewedUntilTheWorkHasReturned(t *testing.T) {
	t.Parallel()
	s := serve(t, func(r *http.Request) reply {
		if isRenewal(r) {
			return reply{503, `{"stopping_for_ms":3600000,` + leader(r, 503, 0, 0).body[1:]}
		}
		return lasting(r)
	})
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	wantError(t, s.LeadWith(ctx, func(ctx context.Context, hold *Hold) error {
		<-ctx.Done()
		cancel()
		s.awaitMore("seen=v503&stop_within=60000ms", 3)
		if hold.Valid() || len(s.seen("DELETE")) > 0 {
			t.Errorf("valid: %v, %q", hold.Valid(), s.seen("DELETE"))
		}
		return nil
	}, StopWithin(time.Minute)), context.Canceled)
	if s.await("DELETE"); parameter(s.await("GET"), "stop_within") != "" || len(s.seen("WARN")) > 0 {
		t.Error(s.seen(""))
	}
}

func TestLeadWithRefusesWrongOptions(t *testing.T) {
	s := serve(t, lasting)
	for _, option := range []Option{StopWithin(-1), ValidFor(time.Second), MaxConcurrent(1)} {
		wantError(t, s.LeadWith(background, never(t), option), ErrSetting, "StopWithin")
	}
}
