// Work that only the leader does. The sidecar says whether this replica leads.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"
)

const longestPiece = 50 * time.Millisecond

// The request needs time too. A resignation waits this long.
const validFor = longestPiece + 50*time.Millisecond

const answerValidity = time.Second // The sidecar's --answer-validity.

func init() {
	if validFor > answerValidity {
		panic("a piece of work is too long for an answer: split it, or see docs/application.md#long-work")
	}
}

var sidecar = cmp.Or(os.Getenv("SIDECAR"), "http://localhost:4040")

type answer struct {
	Term       uint64
	ValidForMS int64 `json:"valid_for_ms"`
	Version    string
}

// ask returns the sidecar's answer and whether this replica leads. Without an answer it does not lead.
func ask(query string, timeout time.Duration) (answer, bool) {
	client := http.Client{Timeout: timeout}
	response, err := client.Get(sidecar + "/leader" + query)
	if err != nil {
		return answer{}, false
	}
	defer response.Body.Close()
	var body answer
	if json.NewDecoder(response.Body).Decode(&body) != nil {
		return answer{}, false
	}
	return body, response.StatusCode == http.StatusOK
}

// leadsFor returns how much time is left in which this replica surely leads.
func leadsFor() time.Duration {
	sent := time.Now()
	body, leads := ask(fmt.Sprintf("?valid_for=%dms", validFor.Milliseconds()), time.Second)
	if !leads {
		return 0
	}
	if body.ValidForMS <= longestPiece.Milliseconds() {
		// Normal just before a lease ends. If it lasts, the sidecar's --answer-validity is too short.
		fmt.Fprintf(os.Stderr, "no work: the answer is valid for only %d ms\n", body.ValidForMS)
	}
	return time.Duration(body.ValidForMS)*time.Millisecond - time.Since(sent)
}

// work asks before each piece of work.
func work(ctx context.Context) {
	fmt.Println("the work starts")
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		if leadsFor() > longestPiece {
			fmt.Println("one piece of work")
		}
	}
	fmt.Println("the work stops")
}

// follow starts the work when this replica becomes the leader, and stops it when it no longer leads.
func follow() {
	var seen string
	var term uint64
	var worker sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	for ; ; time.Sleep(100 * time.Millisecond) { // The pause limits the rate of retries.
		// This answer permits no work, so it needs no validity.
		body, leads := ask("?valid_for=0s&wait=30s&seen="+seen, 35*time.Second)
		seen = body.Version // Empty after an error, so that the next answer comes at once.
		if !leads {
			body.Term = 0 // It was the term of another replica.
		}
		if body.Term == term {
			continue
		}
		term = body.Term // Between two terms of this replica, another one may have led.
		stop()
		worker.Wait()
		if leads {
			ctx, stop = context.WithCancel(context.Background())
			worker.Add(1)
			go func() {
				defer worker.Done()
				work(ctx)
			}()
		}
	}
}

func main() {
	follow()
}
