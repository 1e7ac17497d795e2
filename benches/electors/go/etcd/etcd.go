// Package etcd is what the electors on etcd have in common: their flags, and how they start and connect.
package etcd

import (
	"context"
	"flag"
	"log"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"bellwether.dev/benches/electors/sidecar"
)

// Patience is how long a release may take.
const Patience = 5 * time.Second

// Flags are those of the electors on etcd.
type Flags struct {
	Identity, Key               string
	HTTP, Telemetry             string
	TTL                         int
	endpoints, ca, cert, secret string
}

// Main runs an elector until it is told to stop.
func Main(run func(stop context.Context, client *clientv3.Client, flags *Flags, state *sidecar.State) error) {
	flags := parseFlags()
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	state := sidecar.NewState(flags.Identity)
	if err := state.Serve(flags.HTTP, flags.Telemetry); err != nil {
		log.Fatal(err)
	}
	client, err := flags.connect(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := run(stop, client, flags, state); err != nil {
		log.Fatal(err)
	}
}

func parseFlags() *Flags {
	flags := &Flags{}
	flag.StringVar(&flags.Identity, "identity", "", "this process's name in the election")
	flag.StringVar(&flags.Key, "key", "", "what is contended for")
	flag.StringVar(&flags.endpoints, "endpoints", "", "etcd's URLs, comma-separated")
	flag.IntVar(&flags.TTL, "ttl", 15, "of the lease, in seconds")
	flag.StringVar(&flags.ca, "ca", "", "file: the authority of etcd's certificate")
	flag.StringVar(&flags.cert, "cert", "", "file: the client's certificate")
	flag.StringVar(&flags.secret, "key-file", "", "file: the client's key")
	flag.StringVar(&flags.HTTP, "http", "127.0.0.1:0", "for the application")
	flag.StringVar(&flags.Telemetry, "telemetry", "127.0.0.1:0", "for Prometheus")
	flag.Parse()
	return flags
}

// connect dials as etcd's documentation shows it.
func (flags *Flags) connect(ctx context.Context) (*clientv3.Client, error) {
	config := clientv3.Config{
		Context:              ctx,
		Endpoints:            strings.Split(flags.endpoints, ","),
		DialTimeout:          5 * time.Second,
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
		Logger:               zap.NewNop(),
	}
	if flags.ca != "" {
		tls, err := transport.TLSInfo{
			TrustedCAFile: flags.ca, CertFile: flags.cert, KeyFile: flags.secret,
		}.ClientConfig()
		if err != nil {
			return nil, err
		}
		config.TLS = tls
	}
	return clientv3.New(config)
}
