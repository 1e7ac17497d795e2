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
	job := Job{Name: "report", Schedule: "0 2 * * *", Timezone: "Etc/GMT+1", TTL: 2 * time.Second}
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
