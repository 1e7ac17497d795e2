package bellwether

import (
	"context"
	"errors"
	"math"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

var held = reply{409, `{"holder":"web-0","error":"web-0 holds the lock"}`}

func TestNamesArriveUnchanged(t *testing.T) {
	for _, name := range []string{".", "..", "a/b", "/a//../b/", "a b?#%+&", "%2F", "größe"} {
		s := serve(t, func(r *http.Request) reply {
			if r.URL.Path != "/locks/"+name {
				t.Errorf("%q arrives as %q", name, r.URL.Path)
			}
			return lasting(r)
		})
		wantError(t, s.Lock(background, name, nothing), nil)
	}
}

func TestTheOptionsOfALockAreSent(t *testing.T) {
	s := serve(t, lasting)
	wantError(t, s.Lock(background, "a", nothing, nil), nil)
	s.await("&of=1&wait=0ms&valid_for=5000ms")
	wantError(t, s.Lock(background, "a", func(_ context.Context, hold *Hold) error {
		if hold.Epoch != 3 || hold.Index != 2 {
			t.Errorf("epoch %d, index %d", hold.Epoch, hold.Index)
		}
		return nil
	}, Of(3), ValidFor(time.Minute), Wait(math.MaxInt64)), nil)
	s.await("&of=3&wait=30000ms&valid_for=60000ms")
}

func TestBusyComesAfterTheWaitAndNamesTheHolder(t *testing.T) {
	t.Parallel()
	for _, wait := range []time.Duration{0, 150 * time.Millisecond} {
		s, start := serve(t, always(held)), time.Now()
		err := s.Lock(background, "a", never(t), Wait(wait))
		var busy *Error
		if wantError(t, err, ErrBusy); !errors.As(err, &busy) || busy.Holder != "web-0" || time.Since(start) < wait {
			t.Errorf("%+v after %v", busy, time.Since(start))
		}
		if requests := s.seen("POST"); len(requests) > 4 {
			t.Error(requests)
		}
	}
}

func TestAnAnswerThatCameTooLateStartsNoWork(t *testing.T) {
	t.Parallel()
	s := serve(t, func(r *http.Request) reply {
		time.Sleep(20 * time.Millisecond)
		return granted(r, 20)
	})
	s.StartTimeout = time.Nanosecond
	wantError(t, s.Lock(background, "a", never(t), Wait(0)), ErrUnavailable, "too late")
}

func TestADoubtAboutTheHolderProlongsTheWait(t *testing.T) {
	t.Parallel()
	var count atomic.Int32
	s := serve(t, func(r *http.Request) reply {
		if count.Add(1) < 3 {
			return reply{503, `{"error":"its holder may have died","known_in_ms":3600000}`}
		}
		return lasting(r)
	})
	s.StartTimeout = time.Nanosecond
	wantError(t, s.Lock(background, "a", nothing, Wait(0)), nil)
}

func TestDoubtsProlongTheWaitOnlyOnce(t *testing.T) {
	t.Parallel()
	s := serve(t, always(reply{503, `{"error":"its holder may have died","known_in_ms":1}`}))
	s.StartTimeout = time.Nanosecond
	wantError(t, s.Lock(background, "a", never(t), Wait(0)), ErrUnavailable, "may have died")
}

func TestARefusedRenewalEndsTheLock(t *testing.T) {
	t.Parallel()
	for _, refusal := range []reply{{412, `{"error":"over"}`}, {200, `{"term":8,"epoch":3,"valid_for_ms":1000}`}} {
		s := serve(t, grants(3_600_000, refusal))
		c, _ := s.newCall("a", nothing)
		_, err := (&lock{call: c, target: "/locks/a?owner=o"}).renew(background, grant{term: 7, epoch: 3})
		c.close()
		wantError(t, err, ErrLost, "term 7")
	}
}

func TestAFailedRenewalIsRepeated(t *testing.T) {
	t.Parallel()
	s := serve(t, grants(200, storeAway))
	wantError(t, s.Lock(background, "a", func(ctx context.Context, hold *Hold) error {
		s.awaitMore("&term=7", 1)
		return untilDone(ctx, hold)
	}), ErrLost, "not renewed in time")
}
