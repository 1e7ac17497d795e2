package bellwether

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestARunOfAnotherProcessIsSkipped(t *testing.T) {
	s := serve(t, always(reply{409, `{"yours":false,"error":"taken","report":"the last run hangs"}`}))
	if ran, err := s.Once(background, hourly, never(t)); ran || err != nil || len(s.seen("/end")) > 0 {
		t.Errorf("%v, %v, %q", ran, err, s.seen(""))
	}
	s.await("the last run hangs")
}

func TestARenewalRepeatsTheStartUntilItIsRefused(t *testing.T) {
	t.Parallel()
	var renewals atomic.Int32
	var isWorking atomic.Bool
	s := serve(t, func(*http.Request) reply {
		if isWorking.Load() && renewals.Add(1) > 1 {
			return reply{409, `{"yours":false,"error":"web-1 took this run"}`}
		}
		return reply{200, `{"yours":true,"by":"web-0","slot":"2026-12-20T02:00:00Z","warning":"another schedule"}`}
	})
	const unusual = " 00,59\t0-23/2 */31 JAN-dec,12 sun-7"
	job := Job{Name: "report", Schedule: unusual, Timezone: "etc/gmt+1", TTL: 2 * time.Second}
	ran, err := s.Once(background, job, func(ctx context.Context, hold *Hold) error {
		isWorking.Store(true)
		eventually(t, "the refusal", func() bool { return renewals.Load() > 1 })
		return untilDone(ctx, hold)
	})
	if wantError(t, err, ErrLost); !ran || len(s.seen("another schedule")) != 1 {
		t.Errorf("%v, %q", ran, s.seen(""))
	}
	requests := s.seen("/report?")
	first, last := requests[0], requests[len(requests)-1]
	first, _, _ = strings.Cut(first, "&command_hash=")
	if strings.Replace(first, "?", "?by=web-0&", 1) != last || parameter(first, "slot") == "" ||
		parameter(first, "schedule") != job.Schedule || parameter(first, "timezone") != job.Timezone {
		t.Error(requests)
	}
	if end := s.await("/end"); parameter(end, "exit_code") != "" || parameter(end, "by") != "web-0" {
		t.Error(end)
	}
}

func TestTheEndOfARunIsRepeated(t *testing.T) {
	t.Parallel()
	var ends atomic.Int32
	s := serve(t, func(r *http.Request) reply {
		if r.FormValue("exit_code") == "0" && ends.Add(1) < 4 {
			return storeAway
		}
		return granted(r, 0)
	})
	ran, err := s.Once(background, Job{Name: "slow-end", Every: time.Hour, TTL: time.Hour}, nothing)
	if !ran || err != nil || ends.Load() < 4 || len(s.seen("not recorded")) > 0 {
		t.Errorf("%v, %v, %q", ran, err, s.seen(""))
	}
}

func TestCancelledWhileTheEndIsRepeated(t *testing.T) {
	ctx, cancel := context.WithCancel(background)
	s := serve(t, func(r *http.Request) reply {
		if strings.HasSuffix(r.URL.Path, "/end") {
			cancel()
			return storeAway
		}
		return granted(r, 0)
	})
	if ran, err := s.Once(ctx, Job{Name: "slow-end", Every: time.Hour, TTL: time.Hour}, nothing); !ran || err != nil {
		t.Error(ran, err)
	}
	s.await("not recorded")
}

func TestRetryFailedWaitsWhileTheRunMayBeDead(t *testing.T) {
	t.Parallel()
	var count atomic.Int32
	s := serve(t, func(r *http.Request) reply {
		if count.Add(1) == 1 {
			return reply{409, `{"yours":false,"error":"it may be dead","state":"running","ask_again_in_ms":0}`}
		}
		return granted(r, 0)
	})
	job := Job{Name: "report", Every: time.Hour, TTL: 8 * time.Second, RetryFailed: true}
	var renewal string
	ran, _ := s.Once(background, job, func(context.Context, *Hold) error {
		renewal = s.await("?by=web-0")
		return nil
	})
	if starts := s.seen("&retry_failed=true"); !ran || len(starts) != 2 || starts[0] != starts[1] {
		t.Error(ran, starts, renewal)
	}
}

func TestASkipThatWouldHideUndoneWorkIsAnError(t *testing.T) {
	for _, c := range []struct {
		retryFailed, again bool
		state              string
		want               error
		text               string
	}{
		{false, false, "lost", nil, ""},
		{true, false, "ended", nil, ""},
		{true, false, "lost", ErrLost, "set Again"},
		{true, false, "lost", ErrLost, "once report --forget"},
		{false, true, "running", ErrBusy, "the reason"},
	} {
		s := serve(t, always(reply{409, `{"yours":false,"error":"the reason","state":"` + c.state + `"}`}))
		job := hourly
		job.RetryFailed, job.Again = c.retryFailed, c.again
		ran, err := s.Once(background, job, never(t))
		if wantError(t, err, c.want); ran || err != nil && !strings.Contains(err.Error(), c.text) {
			t.Error(c, ran, err)
		}
		if isSent := len(s.seen("&again=true")) > 0; isSent != c.again {
			t.Error(s.seen(""))
		}
	}
}

func TestRetryFailedIsBusyWhileThePreviousRunLasts(t *testing.T) {
	s, job := serve(t, always(reply{409, `{"yours":false,"error":"the last run is still running: b began it"}`})), hourly
	_, err := s.Once(background, job, never(t))
	wantError(t, err, nil)
	job.RetryFailed = true
	_, err = s.Once(background, job, never(t))
	wantError(t, err, ErrBusy)
}

func TestAgainWithAnIntervalLeavesTheTimeToTheSidecar(t *testing.T) {
	t.Parallel()
	s := serve(t, lasting)
	job := Job{Name: "report", Every: time.Hour, TTL: shortestTTL, Again: true}
	s.Once(background, job, func(context.Context, *Hold) error {
		s.await("?by=web-0")
		return nil
	})
	if parameter(s.await("again"), "slot") != "" || parameter(s.await("?by=web-0"), "slot") != "1970-01-01T00:00:07Z" {
		t.Error(s.seen(""))
	}
}

func TestASkipIsLoggedIfTheRunHasFailedOrIsLost(t *testing.T) {
	for trouble, warnings := range map[string]int{"": 0, "failed": 1, "lost": 1} {
		s := serve(t, always(reply{409, `{"yours":false,"error":"the reason","trouble":"` + trouble + `"}`}))
		if _, err := s.Once(background, hourly, never(t)); err != nil || len(s.seen("the reason")) != warnings {
			t.Error(trouble, err, s.seen(""))
		}
	}
}

type twoJobs struct{}

func (twoJobs) report(context.Context, *Hold) error  { return nil }
func (twoJobs) cleanup(context.Context, *Hold) error { return nil }

func TestEachFunctionHasItsOwnHash(t *testing.T) {
	t.Parallel()
	s := serve(t, func(*http.Request) reply { return reply{409, `{"yours":false}`} })
	for _, work := range []Work{twoJobs{}.report, twoJobs{}.report, twoJobs{}.cleanup} {
		if _, err := s.Once(background, Job{Name: "report", Every: time.Hour}, work); err != nil {
			t.Fatal(err)
		}
	}
	hash := func(index int) string { return parameter(s.seen("command_hash=")[index], "command_hash") }
	if len(hash(0)) != 2 || hash(0) != hash(1) || hash(0) == hash(2) {
		t.Error(s.seen(""))
	}
}
