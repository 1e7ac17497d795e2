// Command handler answers as the old leader-elector sidecar does: the leader's name in JSON, on every path, by net/http.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"net"
	"net/http"

	"bellwether.dev/benches/electors/announce"
)

type leader struct {
	Name string `json:"name"`
}

func main() {
	address := flag.String("http", "127.0.0.1:0", "where to listen")
	name := flag.String("name", "web-0", "who leads")
	flag.Parse()
	listener, err := net.Listen("tcp", *address)
	if err != nil {
		log.Fatal(err)
	}
	current := leader{Name: *name}
	http.HandleFunc("/", func(writer http.ResponseWriter, _ *http.Request) {
		body, err := json.Marshal(current)
		if err != nil {
			writer.WriteHeader(http.StatusInternalServerError)
			return
		}
		writer.WriteHeader(http.StatusOK)
		if _, err := writer.Write(body); err != nil {
			log.Print(err)
		}
	})
	announce.Listener("http", listener)
	log.Fatal(http.Serve(listener, nil))
}
