// Every replica runs the scheduler robfig/cron, and each tick runs on one of them.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	bellwether "bellwether.dev/clients/go"
	"github.com/robfig/cron/v3"
)

func tick(_ context.Context, hold *bellwether.Hold) error {
	fmt.Println("tick", os.Getpid(), hold.Term)
	return nil
}

// onTheClock is due at the same times on all replicas. cron.Every is not: it counts from the start of each process.
// With a crontab line, pass that to scheduler.AddFunc, and as the job's Schedule.
type onTheClock time.Duration

func (every onTheClock) Next(now time.Time) time.Time {
	return now.Truncate(time.Duration(every)).Add(time.Duration(every))
}

func main() {
	every, err := time.ParseDuration(cmp.Or(os.Getenv("TICK_SECONDS"), "60") + "s")
	if err != nil {
		log.Fatal("TICK_SECONDS: ", err)
	}
	job := bellwether.Job{Name: "tick", Every: every}
	if err := job.Validate(); err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	scheduler := cron.New()
	scheduler.Schedule(onTheClock(every), cron.FuncJob(func() {
		// Not ctx: a run that is cancelled counts as lost.
		if _, err := bellwether.Once(context.Background(), job, tick); err != nil {
			log.Print(err)
		}
	}))
	scheduler.Start()
	<-ctx.Done()
	<-scheduler.Stop().Done() // Lets a run finish.
}
