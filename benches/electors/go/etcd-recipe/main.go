// Command etcd-recipe is a sidecar that takes a lock on etcd in the classic way, straight on the Go client: grant a lease,
// keep it alive, create the key if it is not there, else watch it until it is gone and try again.
package main

import (
	"context"
	"errors"
	"log"

	clientv3 "go.etcd.io/etcd/client/v3"

	"bellwether.dev/benches/electors/etcd"
	"bellwether.dev/benches/electors/sidecar"
)

func main() { etcd.Main(run) }

func run(stop context.Context, client *clientv3.Client, flags *etcd.Flags, state *sidecar.State) error {
	lease, err := client.Grant(stop, int64(flags.TTL))
	if err != nil {
		return err
	}
	alive, err := client.KeepAlive(context.Background(), lease.ID)
	if err != nil {
		return err
	}
	if err := acquire(stop, client, flags, lease.ID); err != nil {
		return errors.Join(err, release(client, lease.ID))
	}
	if stop.Err() == nil {
		state.Lead()
		hold(stop, alive)
		state.StandDown()
	}
	return release(client, lease.ID)
}

// acquire returns when the key is this lease's, or it is time to stop.
func acquire(stop context.Context, client *clientv3.Client, flags *etcd.Flags, lease clientv3.LeaseID) error {
	for stop.Err() == nil {
		answer, err := client.Txn(context.Background()).
			If(clientv3.Compare(clientv3.CreateRevision(flags.Key), "=", 0)).
			Then(clientv3.OpPut(flags.Key, flags.Identity, clientv3.WithLease(lease))).
			Else(clientv3.OpGet(flags.Key)).
			Commit()
		if err != nil {
			return err
		}
		if answer.Succeeded {
			return nil
		}
		waitUntilGone(stop, client, flags.Key, answer.Header.Revision+1)
	}
	return nil
}

func waitUntilGone(stop context.Context, client *clientv3.Client, key string, revision int64) {
	watching, cancel := context.WithCancel(clientv3.WithRequireLeader(stop))
	defer cancel()
	for answer := range client.Watch(watching, key, clientv3.WithRev(revision)) {
		for _, event := range answer.Events {
			if event.Type == clientv3.EventTypeDelete {
				return
			}
		}
	}
}

// hold returns when the lease is not kept alive any more, or it is time to stop.
func hold(stop context.Context, alive <-chan *clientv3.LeaseKeepAliveResponse) {
	for {
		select {
		case _, ok := <-alive:
			if !ok {
				log.Print("the lease is not kept alive any more")
				return
			}
		case <-stop.Done():
			return
		}
	}
}

func release(client *clientv3.Client, lease clientv3.LeaseID) error {
	ctx, cancel := context.WithTimeout(context.Background(), etcd.Patience)
	defer cancel()
	_, err := client.Revoke(ctx, lease)
	return err
}
