// Command etcd-election is a sidecar on the election of etcd's own Go client: a session, Campaign, Resign.
package main

import (
	"context"
	"log"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"bellwether.dev/benches/electors/etcd"
	"bellwether.dev/benches/electors/sidecar"
)

func main() { etcd.Main(run) }

func run(stop context.Context, client *clientv3.Client, flags *etcd.Flags, state *sidecar.State) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(flags.TTL))
	if err != nil {
		return err
	}
	// Revokes the lease.
	defer session.Close()
	election := concurrency.NewElection(session, flags.Key)
	if err := election.Campaign(stop, flags.Identity); err != nil {
		if stop.Err() != nil {
			return nil
		}
		return err
	}
	state.Lead()
	defer state.StandDown()
	select {
	case <-session.Done():
		state.StandDown()
		log.Fatal("the session has ended")
	case <-stop.Done():
	}
	state.StandDown()
	ctx, cancel := context.WithTimeout(context.Background(), etcd.Patience)
	defer cancel()
	return election.Resign(ctx)
}
