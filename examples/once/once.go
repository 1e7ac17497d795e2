// A scheduled job that runs on one replica.
package main

import (
	"context"
	"fmt"
	"log"

	bellwether "bellwether.dev/clients/go"
)

func report(context.Context, *bellwether.Hold) error {
	fmt.Println("the report runs here")
	return nil
}

func main() {
	job := bellwether.Job{Name: "nightly-report", Schedule: "0 2 * * *", Timezone: "UTC"}
	// Your scheduler makes this call on every replica, every day at 02:00 UTC.
	if _, err := bellwether.Once(context.Background(), job, report); err != nil {
		log.Fatal(err)
	}
}
