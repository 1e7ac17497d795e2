package bellwether

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Only a test that fails waits this long. A busy machine can stall for seconds.
const patience = time.Minute

func TestMain(m *testing.M) {
	debug.SetGCPercent(-1) // A finalizer would close a socket that was left open.
	os.Setenv("BELLWETHER_API", "no test may reach a real sidecar")
	os.Exit(m.Run())
}

// reply is what a script answers. The status 0 is no answer.
type reply struct {
	status int
	body   string
}

// script is a server in place of the sidecar. It is also the log of its client.
type script struct {
	*Sidecar
	t           *testing.T
	connections atomic.Int32
	open        atomic.Int32

	mutex  sync.Mutex
	events []string
}

func serve(t *testing.T, respond func(*http.Request) reply) *script {
	return serveOn(t, "tcp", "127.0.0.1:0", respond)
}

func serveOn(t *testing.T, network, place string, respond func(*http.Request) reply) *script {
	listener, err := net.Listen(network, place)
	if err != nil {
		t.Fatal(err)
	}
	s := &script{t: t}
	api := map[string]string{"tcp": "http://", "unix": "unix:"}[network] + listener.Addr().String()
	s.Sidecar = &Sidecar{API: api, StartTimeout: patience, Logger: slog.New(slog.NewTextHandler(s, nil))}
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(s, "%s %s", r.Method, r.RequestURI)
			answer := reply{204, ""}
			if strings.HasSuffix(r.URL.Path, "/end") && !strings.Contains(r.URL.Path, "slow-end") {
				answer = reply{200, "{}"}
			} else if r.Method != http.MethodDelete {
				answer = respond(r)
			}
			if answer.status == 0 {
				<-r.Context().Done()
				return
			}
			w.Header().Set("Location", "/elsewhere")
			if strings.Contains(answer.body, "crowded") {
				w.Header().Set("Retry-After", "1")
			}
			w.WriteHeader(answer.status)
			fmt.Fprint(w, answer.body)
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				s.connections.Add(1)
				s.open.Add(1)
			} else if state == http.StateClosed {
				s.open.Add(-1)
			}
		},
	}
	go server.Serve(listener)
	t.Cleanup(func() {
		defer server.Close()
		eventually(t, "the client closes its connections", func() bool { return s.open.Load() == 0 })
	})
	return s
}

func (s *script) Write(event []byte) (int, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.events = append(s.events, string(event))
	return len(event), nil
}

// seen returns the requests and warnings that contain part.
func (s *script) seen(part string) []string {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return slices.DeleteFunc(slices.Clone(s.events), func(event string) bool { return !strings.Contains(event, part) })
}

func (s *script) await(part string) string {
	s.t.Helper()
	s.awaitMore(part, 0)
	return s.seen(part)[0]
}

func (s *script) awaitMore(part string, than int) {
	s.t.Helper()
	eventually(s.t, part, func() bool { return len(s.seen(part)) > than })
}

func eventually(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	for start := time.Now(); !isTrue(); time.Sleep(5 * time.Millisecond) {
		if time.Since(start) > patience {
			t.Fatalf("this did not happen: %s", what)
		}
	}
}

func wantError(t *testing.T, err, kind error, parts ...string) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Fatalf("got %v, want %v", err, kind)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q is missing in: %v", part, err)
		}
	}
}

func leader(r *http.Request, status, term, validMS int) reply {
	return reply{status, fmt.Sprintf(`{"term":%d,"valid_for_ms":%d,"version":"v%d","owner":%q}`,
		term, validMS, status, r.FormValue("owner"))}
}

func granted(r *http.Request, validMS int) reply {
	if r.URL.Path == "/leader" {
		return leader(r, 200, 7, validMS)
	} else if strings.HasPrefix(r.URL.Path, "/locks/") {
		return reply{200, fmt.Sprintf(`{"term":7,"epoch":3,"index":2,"valid_for_ms":%d}`, validMS)}
	}
	return reply{200, `{"yours":true,"by":"web-0","slot":"1970-01-01T00:00:07Z"}`}
}

func isRenewal(r *http.Request) bool {
	return r.FormValue("seen")+r.FormValue("term")+r.FormValue("by") != ""
}

// grants answers each take, and gives renewals the other reply.
func grants(validMS int, renewal reply) func(*http.Request) reply {
	return func(r *http.Request) reply {
		if isRenewal(r) {
			return renewal
		}
		return granted(r, validMS)
	}
}

// lasting grants rights that no stall of the machine ends.
var lasting = grants(3_600_000, reply{})

func always(answer reply) func(*http.Request) reply {
	return func(*http.Request) reply { return answer }
}

var (
	background = context.Background()
	hourly     = Job{Name: "report", Every: time.Hour, TTL: time.Hour}
	storeAway  = reply{503, `{"error":"the store is away"}`}
)

func nothing(context.Context, *Hold) error { return nil }

func untilDone(ctx context.Context, _ *Hold) error {
	<-ctx.Done()
	return ctx.Err()
}

func never(t *testing.T) Work {
	return func(context.Context, *Hold) error {
		t.Error("the work has run")
		return nil
	}
}

// kind is one of the three calls, with a part of the request that gives its right back.
type kind struct {
	name, giveBack string
	call           func(context.Context, *Sidecar, Work) error
}

var kinds = []kind{
	{"leadership", "DELETE /leader?owner=", func(ctx context.Context, s *Sidecar, work Work) error {
		return s.Lead(ctx, work)
	}},
	{"lock", "DELETE /locks/a?owner=", func(ctx context.Context, s *Sidecar, work Work) error {
		return s.Lock(ctx, "a", work)
	}},
	{"once", "POST /once/report/end?", func(ctx context.Context, s *Sidecar, work Work) error {
		_, err := s.Once(ctx, hourly, work)
		return err
	}},
}

func forEachKind(t *testing.T, test func(*testing.T, kind)) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) { test(t, k) })
	}
}

func parameter(request, name string) string {
	_, query, _ := strings.Cut(request, "?")
	values, _ := url.ParseQuery(query)
	return values.Get(name)
}

func idOf(request string) string { return parameter(request, "owner") + parameter(request, "run") }

type onWrite func()

func (f onWrite) Write(line []byte) (int, error) {
	f()
	return len(line), nil
}

func loggerThatCalls(f func()) *slog.Logger { return slog.New(slog.NewTextHandler(onWrite(f), nil)) }
