// Sends POST requests through Go's pool of connections, and prints one line for each: "ok", or why it failed.
//
//	pool NAME ADDRESS…
package main

import (
	"context"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

const workers = 4

// dial chooses a replica that listens, as a Service does.
func dial(_ context.Context, network, _ string) (connection net.Conn, err error) {
	addresses := os.Args[2:]
	for _, at := range rand.Perm(len(addresses)) {
		if connection, err = net.Dial(network, addresses[at]); err == nil {
			break
		}
	}
	return connection, err
}

func post(client *http.Client, body string) string {
	answer, err := client.Post("http://web/", "text/plain", strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	if echo, err := io.ReadAll(answer.Body); err != nil || string(echo) != body {
		return fmt.Sprint(answer.Status, " ", err)
	}
	return "ok"
}

func main() {
	client := &http.Client{Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: workers}}
	for worker := 0; worker < workers; worker++ {
		go func(worker int) {
			for number := 0; ; number++ {
				// A request that fails takes as long as one that is answered.
				next := time.After(20 * time.Millisecond)
				fmt.Println(post(client, fmt.Sprint(os.Args[1], " ", worker, " ", number)))
				<-next
			}
		}(worker)
	}
	select {}
}
