// A gRPC server that is too slow for the deadlines of its client. The client prints the status of each call.
//
//	deadlines serve|call ADDRESS
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

const (
	workers  = 20
	calls    = 50
	deadline = 30 * time.Millisecond
)

type slow struct {
	health.UnimplementedHealthServer
}

func (slow) Check(context.Context, *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	time.Sleep(10 * deadline)
	return &health.HealthCheckResponse{}, nil
}

func serve(address string) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	health.RegisterHealthServer(server, slow{})
	log.Fatal(server.Serve(listener))
}

func call(address string) {
	connection, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		log.Fatal(err)
	}
	client := health.NewHealthClient(connection)
	// After this call, all connections are there.
	if _, err := client.Check(context.Background(), &health.HealthCheckRequest{}); err != nil {
		log.Fatal(err)
	}
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for range calls {
				limit, cancel := context.WithTimeout(context.Background(), deadline)
				_, err := client.Check(limit, &health.HealthCheckRequest{})
				cancel()
				fmt.Println(status.Code(err))
			}
		})
	}
	all.Wait()
}

func main() {
	if os.Args[1] == "serve" {
		serve(os.Args[2])
	} else {
		call(os.Args[2])
	}
}
