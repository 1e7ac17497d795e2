// Command client-go is a sidecar on Kubernetes' own leader election: a Lease object, taken in turns.
package main

import (
	"context"
	"flag"
	"log"
	"os/signal"
	"syscall"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"

	"bellwether.dev/benches/electors/sidecar"
)

type options struct {
	identity, lease, namespace, kubeconfig, http, telemetry string
	leaseDuration, renewDeadline, retryPeriod               time.Duration
	requestsPerSecond                                       float64
}

func parse() *options {
	it := &options{}
	flag.StringVar(&it.identity, "identity", "", "this process's name in the election")
	flag.StringVar(&it.lease, "lease", "", "the Lease object")
	flag.StringVar(&it.namespace, "namespace", "default", "its namespace")
	flag.StringVar(&it.kubeconfig, "kubeconfig", "", "file")
	flag.StringVar(&it.http, "http", "127.0.0.1:0", "for the application")
	flag.StringVar(&it.telemetry, "telemetry", "127.0.0.1:0", "for Prometheus")
	flag.DurationVar(&it.leaseDuration, "lease-duration", 15*time.Second, "LeaseDuration")
	// RetryPeriod is Bellwether's --keepalive-interval, and RenewDeadline is --lease-ttl minus --safety-margin. If somebody
	// removes the lock, a leader with these defaults can overlap with the next one for 22 s.
	flag.DurationVar(&it.renewDeadline, "renew-deadline", 10*time.Second, "RenewDeadline")
	flag.DurationVar(&it.retryPeriod, "retry-period", 2*time.Second, "RetryPeriod")
	flag.Float64Var(&it.requestsPerSecond, "requests-per-second", 0,
		"the client's own limit; 0: client-go's default, negative: none")
	flag.Parse()
	return it
}

func main() {
	klog.LogToStderr(true)
	it := parse()
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	state := sidecar.NewState(it.identity)
	if err := state.Serve(it.http, it.telemetry); err != nil {
		log.Fatal(err)
	}
	if err := run(stop, it, state); err != nil {
		log.Fatal(err)
	}
}

func run(stop context.Context, it *options, state *sidecar.State) error {
	config, err := clientcmd.BuildConfigFromFlags("", it.kubeconfig)
	if err != nil {
		return err
	}
	config.QPS = float32(it.requestsPerSecond)
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  meta.ObjectMeta{Name: it.lease, Namespace: it.namespace},
			Client:     client.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: it.identity},
		},
		LeaseDuration:   it.leaseDuration,
		RenewDeadline:   it.renewDeadline,
		RetryPeriod:     it.retryPeriod,
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { state.Lead() },
			OnStoppedLeading: state.StandDown,
		},
	})
	if err != nil {
		return err
	}
	// Over when it is told to stop, and when the lease could not be renewed: such a process is started anew by who runs it.
	elector.Run(stop)
	return nil
}
