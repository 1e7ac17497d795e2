// Work for each tenant, spread over all processes of all replicas.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	bellwether "bellwether.dev/clients/go"
)

// All processes must use the same number.
const shards = 16

// At most so many rounds run at a time, and so need a connection to the database.
const rounds = 4

// In place of your database.
func tenants() (names []string) {
	for number := range 40 {
		names = append(names, fmt.Sprint("tenant-", number))
	}
	return names
}

// One round for one shard. The next one starts after a second.
func serve(_ context.Context, hold *bellwether.Hold) error {
	for _, tenant := range tenants() {
		if hold.Valid() && bellwether.ShardOf(tenant, shards) == hold.Index {
			fmt.Println(tenant, os.Getpid(), hold.Term)
		}
	}
	return nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	err := bellwether.Shards(ctx, "tenants", shards, serve, bellwether.MaxConcurrent(rounds))
	stop()
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}
