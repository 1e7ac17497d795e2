// A scheduler inside the application. Each scheduled run starts on one replica, and the sidecar says on which.
package main

import (
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"time"
)

// Unlike the default transport, this one does not use the proxy in $http_proxy.
var client = http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{}}

func sidecar() string {
	if address := os.Getenv("SIDECAR"); address != "" {
		return address
	}
	return "http://localhost:4040"
}

// post returns the status 0 if there is no answer.
func post(target string) (status int, reason string) {
	answer, err := client.Post(target, "", nil)
	if err != nil {
		return 0, "no answer: " + err.Error()
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body) // The status alone decides.
	return answer.StatusCode, fmt.Sprintf("%d %s", answer.StatusCode, body)
}

// isMine says whether to start this run here. False without an error: another replica has it.
func isMine(job, schedule, timezone string, giveUpAfter time.Duration) (bool, error) {
	id := make([]byte, 16)
	rand.Read(id)
	run := fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	query := url.Values{"schedule": {schedule}, "timezone": {timezone}, "run": {run}}
	target := fmt.Sprintf("%s/once/%s?%s", sidecar(), job, query.Encode())
	deadline := time.Now().Add(giveUpAfter)
	for {
		status, reason := post(target)
		if status == 200 || status == 409 {
			return status == 200, nil
		}
		if (status != 0 && status != 503) || time.Now().After(deadline) {
			return false, fmt.Errorf("%s was not started: %s: %s", job, sidecar(), reason)
		}
		time.Sleep(time.Second) // A retry with the same id is safe.
	}
}

func main() {
	// In place of your scheduler: every day at 02:00 UTC, on every replica.
	mine, err := isMine("nightly-report", "0 2 * * *", "UTC", 60*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	if mine {
		fmt.Println("the report runs here")
	}
}
