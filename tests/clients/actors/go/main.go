// The actor uses the Go package as the scenarios in tests/clients tell it to, and prints what happens.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	bellwether "bellwether.dev/clients/go"
	"bellwether.dev/clients/go/bellwethertest"
)

// The scenarios find two holders by these lines, so they must be much closer together than an answer is long.
const validEvery = 20 * time.Millisecond

type settings struct {
	Name, Schedule, Timezone string
	Double                   string
	Again                    bool
	RetryFailed              bool `json:"retry_failed"`
	Of                       *int
	Wait                     *int64 `json:"wait_ms"`
	ValidFor                 *int64 `json:"valid_for_ms"`
	StopWithin               *int64 `json:"stop_within_ms"`
	MaxConcurrent            *int   `json:"max_concurrent"`
	Every                    int64  `json:"every_ms"`
	TTL                      int64  `json:"ttl_ms"`
	StartTimeout             int64  `json:"start_timeout_ms"`
}

var (
	results  = make(chan error, 1)
	heedOnce = make(chan struct{}, 1)
	ignores  atomic.Bool
	fake     = bellwethertest.NewFakeSidecar()
)

func say(at time.Time, event string) { fmt.Println(at.UnixMicro(), event) }

func millis(count int64) time.Duration { return time.Duration(count) * time.Millisecond }

func obey(cancel func()) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch lines.Text() {
		case "end":
			results <- nil
		case "fail":
			results <- errors.New("the work failed")
		case "ignore", "heed":
			ignores.Store(lines.Text() == "ignore")
		case "heed_once":
			heedOnce <- struct{}{}
		case "cancel":
			cancel()
		case "refuse":
			fake.Refuse()
		case "take_away":
			fake.TakeAway()
		case "grant":
			fake.Grant()
		}
	}
	os.Exit(0)
}

func work(ctx context.Context, hold *bellwether.Hold) error {
	say(time.Now(), fmt.Sprint("start ", hold.Term, hold.Index))
	ticker := time.NewTicker(validEvery)
	defer ticker.Stop()
	var mustHeed chan struct{}
	for told := ctx.Done(); told != nil || ignores.Load(); {
		// After a cancellation only the hold of a shard ends. The others last until the work has returned.
		isCancelled := context.Cause(ctx) == context.Canceled && os.Args[1] != "shards"
		if now := time.Now(); hold.Valid() && !isCancelled {
			say(now, fmt.Sprint("valid ", hold.Index))
		}
		select {
		case <-ticker.C:
		case err := <-results:
			return err
		case <-mustHeed:
			return ctx.Err()
		case <-told:
			say(time.Now(), fmt.Sprint("told ", hold.Index))
			told, mustHeed = nil, heedOnce
		}
	}
	return ctx.Err()
}

func act(ctx context.Context, kind string, s settings) (ran bool, err error) {
	sidecar := &bellwether.Sidecar{StartTimeout: millis(s.StartTimeout)}
	if s.Double != "" {
		sidecar = fake.Sidecar
	}
	switch kind {
	case "leadership":
		if s.StopWithin != nil {
			return true, sidecar.LeadWith(ctx, work, bellwether.StopWithin(millis(*s.StopWithin)))
		}
		return true, sidecar.Lead(ctx, work)
	case "lock":
		var options []bellwether.LockOption
		if s.Wait != nil {
			options = append(options, bellwether.Wait(millis(*s.Wait)))
		}
		if s.Of != nil {
			options = append(options, bellwether.Of(*s.Of))
		}
		if s.ValidFor != nil {
			options = append(options, bellwether.ValidFor(millis(*s.ValidFor)))
		}
		return true, sidecar.Lock(ctx, s.Name, work, options...)
	case "shards":
		options := []bellwether.Option{bellwether.ValidFor(millis(*s.ValidFor))}
		if s.StopWithin != nil {
			options = append(options, bellwether.StopWithin(millis(*s.StopWithin)))
		}
		if s.MaxConcurrent != nil {
			options = append(options, bellwether.MaxConcurrent(*s.MaxConcurrent))
		}
		return true, sidecar.Shards(ctx, s.Name, *s.Of, work, options...)
	case "once":
		return sidecar.Once(ctx, bellwether.Job{
			Name: s.Name, Schedule: s.Schedule, Timezone: s.Timezone, Every: millis(s.Every), TTL: millis(s.TTL),
			RetryFailed: s.RetryFailed, Again: s.Again,
		}, work)
	}
	panic("unknown kind " + kind)
}

func kindOf(err error) string {
	for name, kind := range map[string]error{
		"setting": bellwether.ErrSetting, "unavailable": bellwether.ErrUnavailable,
		"busy": bellwether.ErrBusy, "lost": bellwether.ErrLost,
	} {
		if errors.Is(err, kind) {
			return name
		}
	}
	return "work"
}

func main() {
	var s settings
	if len(os.Args) != 3 || json.Unmarshal([]byte(os.Args[2]), &s) != nil {
		log.Fatal("usage: actor leadership|lock|once|shards JSON")
	}
	ctx, cancel := context.WithCancel(context.Background())
	if s.Double == "refuses" {
		fake.Refuse()
	}
	go obey(cancel)
	terminated, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	context.AfterFunc(terminated, func() { os.Exit(0) })
	say(time.Now(), "asking")
	switch ran, err := act(ctx, os.Args[1], s); {
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		say(time.Now(), "cancelled")
	case err != nil:
		say(time.Now(), fmt.Sprintf("error %s %v", kindOf(err), err))
	case ran:
		say(time.Now(), "returned")
	default:
		say(time.Now(), "skipped")
	}
	if s.Double != "" && os.Args[1] == "once" {
		say(time.Now(), "runs "+strings.Trim(fmt.Sprint(fake.Runs(s.Name)), "[]"))
	}
}
