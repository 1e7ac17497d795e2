// Package sidecar is what every Go elector offers to the application beside it: an answer on /leader, and metrics.
//
// It is written as such a sidecar usually is: net/http with its default multiplexer, encoding/json, Prometheus' client.
package sidecar

import (
	"encoding/json"
	"log"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"bellwether.dev/benches/electors/announce"
)

var leadingMetric = promauto.NewGauge(prometheus.GaugeOpts{
	Name: "elector_leading",
	Help: "Whether this process leads.",
})

// State is what this process knows of the election.
type State struct {
	identity string
	leading  atomic.Bool
}

// NewState belongs to a process that does not lead yet.
func NewState(identity string) *State { return &State{identity: identity} }

// Lead makes the next answer a 200.
func (s *State) Lead() {
	s.leading.Store(true)
	leadingMetric.Set(1)
}

// StandDown makes the next answer a 503.
func (s *State) StandDown() {
	s.leading.Store(false)
	leadingMetric.Set(0)
}

type answer struct {
	Identity string `json:"identity"`
	Leading  bool   `json:"leading"`
}

func (s *State) leader(writer http.ResponseWriter, _ *http.Request) {
	leading := s.leading.Load()
	body, err := json.Marshal(answer{Identity: s.identity, Leading: leading})
	if err != nil {
		http.Error(writer, err.Error(), http.StatusInternalServerError)
		return
	}
	writer.Header().Set("Content-Type", "application/json")
	writer.Header().Set("Cache-Control", "no-store")
	if !leading {
		writer.WriteHeader(http.StatusServiceUnavailable)
	}
	if _, err := writer.Write(body); err != nil {
		log.Printf("answer: %v", err)
	}
}

// Serve answers on two addresses of its own choice when their port is 0, and says which on stdout:
// "http ADDRESS" and "telemetry ADDRESS", one on a line, once both are open.
func (s *State) Serve(httpAddress, telemetryAddress string) error {
	local, err := net.Listen("tcp", httpAddress)
	if err != nil {
		return err
	}
	telemetry, err := net.Listen("tcp", telemetryAddress)
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.HandleFunc("/leader", s.leader)
	metrics := http.NewServeMux()
	metrics.Handle("/metrics", promhttp.Handler())
	go func() { log.Fatal(http.Serve(local, routes)) }()
	go func() { log.Fatal(http.Serve(telemetry, metrics)) }()
	announce.Listener("http", local)
	announce.Listener("telemetry", telemetry)
	return nil
}
