package bellwether_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	bellwether "bellwether.dev/clients/go"
)

func ExampleLead() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	err := bellwether.Lead(ctx, func(ctx context.Context, hold *bellwether.Hold) error {
		for hold.Valid() {
			fmt.Println("one piece of work in term", hold.Term)
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(time.Second):
			}
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		log.Print(err)
	}
}

func ExampleLock() {
	importOrders := func(_ context.Context, hold *bellwether.Hold) error {
		fmt.Println("importing in term", hold.Term)
		return nil
	}
	err := bellwether.Lock(context.Background(), "import/customer-7", importOrders, bellwether.Wait(10*time.Second))
	if errors.Is(err, bellwether.ErrBusy) {
		fmt.Println("another import still runs")
	} else if err != nil {
		log.Print(err)
	}
}

func ExampleOnce() {
	job := bellwether.Job{Name: "nightly-report", Schedule: "0 2 * * *", Timezone: "UTC"}
	ran, err := bellwether.Once(context.Background(), job, func(_ context.Context, hold *bellwether.Hold) error {
		fmt.Println("the report for", time.Unix(int64(hold.Term), 0))
		return nil
	})
	if err != nil {
		log.Print(err)
	} else if !ran {
		fmt.Println("another process has this run")
	}
}

func ExampleShards() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	err := bellwether.Shards(ctx, "tenants", 256, func(_ context.Context, hold *bellwether.Hold) error {
		for _, tenant := range []string{"acme", "globex"} {
			if bellwether.ShardOf(tenant, 256) == hold.Index && hold.Valid() {
				fmt.Println("one piece of work for", tenant)
			}
		}
		return nil // It is called again after 1 s.
	}, bellwether.MaxConcurrent(8))
	if ctx.Err() == nil {
		log.Print(err)
	}
}

func ExampleJob_Validate() {
	fmt.Println(bellwether.Job{Name: "cleanup", Every: time.Second}.Validate())
	// Output: bellwether: the job "cleanup": Every: 1s is out of range; use 10 s to 366 days
}

func ExampleSidecar() {
	sidecar := &bellwether.Sidecar{API: "unix:/run/bellwether.sock", StartTimeout: time.Minute}
	err := sidecar.Lock(context.Background(), "migrate", func(context.Context, *bellwether.Hold) error {
		fmt.Println("migrating")
		return nil
	})
	if err != nil {
		log.Print(err)
	}
}
