// Command etcd-mutex takes and releases locks with the Mutex of etcd's own Go client, as fast as it can. It prints how
// many each owner has had.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

func main() {
	endpoint := flag.String("endpoint", "", "etcd's URL")
	owners := flag.Int("owners", 1, "how many take locks at a time")
	contend := flag.Bool("contend", false, "each owner has its own connection and session, and all want one name")
	length := flag.Duration("for", time.Second, "how long they take locks")
	flag.Parse()

	var session *concurrency.Session
	mutexes := make([]*concurrency.Mutex, *owners)
	for owner := range mutexes {
		if session == nil || *contend {
			session = open(*endpoint)
			defer session.Close()
		}
		name := fmt.Sprintf("/mutex/%d", owner)
		if *contend {
			name = "/mutex/all"
		}
		mutexes[owner] = concurrency.NewMutex(session, name)
	}

	var all sync.WaitGroup
	counts, end := make([]int, *owners), time.Now().Add(*length)
	for owner, mutex := range mutexes {
		all.Go(func() {
			for ; time.Now().Before(end); counts[owner]++ {
				check(mutex.Lock(context.Background()))
				check(mutex.Unlock(context.Background()))
			}
		})
	}
	all.Wait()
	for _, count := range counts {
		fmt.Println(count)
	}
}

func open(endpoint string) *concurrency.Session {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
	check(err)
	session, err := concurrency.NewSession(client)
	check(err)
	return session
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
