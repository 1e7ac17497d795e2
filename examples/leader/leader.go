// Work that only one process of the leading replica does.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	bellwether "bellwether.dev/clients/go"
)

func work(ctx context.Context, hold *bellwether.Hold) error {
	for hold.Valid() {
		fmt.Println("one piece of work")
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}

func main() {
	if err := bellwether.Lead(context.Background(), work); err != nil {
		log.Fatal(err)
	}
}
