package bellwether

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestAddresses(t *testing.T) {
	for text, want := range map[string]string{
		"": "127.0.0.1:4040", "http://[::1]:1": "[::1]:1", "http://localhost:1/": "localhost:1", "unix:/a b": "/a b",
		"localhost:1": "", "https://localhost:1": "", "http://localhost": "", "http://:1": "", "unix:a": "",
		"http://localhost:0": "", "http://localhost:65536": "", "http://localhost:1/a": "", "http://a@localhost:1": "",
	} {
		t.Setenv("BELLWETHER_API", text)
		address, err := new(Sidecar).address()
		if address.target != want {
			t.Errorf("%q: %+v, %v", text, address, err)
		} else if want == "" {
			wantError(t, err, ErrSetting, "BELLWETHER_API", text)
		}
	}
}

func TestWrongSettingsSendNothing(t *testing.T) {
	s := serve(t, lasting)
	for _, name := range []string{"", "a\n", "\xff", strings.Repeat("ä", 101)} {
		wantError(t, s.Lock(background, name, never(t)), ErrSetting, "name")
	}
	for i, option := range []LockOption{Wait(-1), Of(0), Of(1025), ValidFor(0), ValidFor(2 * time.Hour)} {
		setting := []string{"Wait", "Of", "Of", "ValidFor", "ValidFor"}[i]
		wantError(t, s.Lock(background, "a", never(t), option), ErrSetting, setting)
	}
	for job, setting := range map[Job]string{
		{}: "Name", {Name: "a/b"}: "Name", {Name: "aBc"}: "Name", {Name: "a-"}: "Name",
		{Name: strings.Repeat("a", 64)}: "Name",
		{Name: "a"}:                     "neither",
		{Name: "a", Schedule: "@daily", Every: time.Hour}: "both",
		{Name: "a", Schedule: "0 0 2 * * *"}:              "five fields",
		{Name: "a", Schedule: "@every 1h"}:                "five fields",
		{Name: "a", Schedule: "@daily"}:                   "Timezone",
		{Name: "a", Every: time.Hour, Timezone: "UTC"}:    "Timezone",
		{Name: "a", Every: -time.Hour}:                    "Every",
		{Name: "a", Every: 9000 * time.Hour}:              "Every",
		{Name: "a", Every: time.Hour, TTL: 30}:            "TTL",
		{Name: "a", Every: time.Hour, TTL: 2 * time.Hour}: "TTL",
	} {
		_, err := s.Once(background, job, never(t))
		wantError(t, err, ErrSetting, setting)
	}
	for schedule, cause := range map[string]string{
		"@nightly": "@daily", "0/5 * * * *": "minute", "*/0 * * * *": "minute", "1, * * * *": "minute", "0 24 * * *": "hour",
		"0 0 ? * 1": "day of month", "0 0 * mon *": "jan-dec", "0 0 * * 5L": "weekday", "0 0 * * Sat-Sun": "weekday",
	} {
		wantError(t, Job{Name: "a", Schedule: schedule, Timezone: "UTC"}.Validate(), ErrSetting, "Schedule", cause)
	}
	for _, zone := range []string{"+02:00", "America/New York"} {
		wantError(t, Job{Name: "a", Schedule: "@Midnight", Timezone: zone}.Validate(), ErrSetting, "Timezone")
	}
	for _, k := range kinds {
		wantError(t, k.call(background, s.Sidecar, nil), ErrSetting, "nil")
		wantError(t, k.call(background, &Sidecar{API: s.API, StartTimeout: -1}, never(t)), ErrSetting, "StartTimeout")
	}
	if s.connections.Load() != 0 {
		t.Error(s.seen(""))
	}
}

func TestThePlainFunctionsReadTheAddressAndUseNoProxy(t *testing.T) {
	s, proxy := serve(t, lasting), serve(t, lasting)
	t.Setenv("BELLWETHER_API", s.API)
	t.Setenv("http_proxy", proxy.API)
	defer func(old http.RoundTripper) { http.DefaultTransport = old }(http.DefaultTransport)
	http.DefaultTransport = nil
	var calls sync.WaitGroup
	for _, call := range []func() error{
		func() error { return Lead(background, nothing) },
		func() error { return Lock(background, "a", nothing) },
		func() error { _, err := Once(background, Job{Name: "a", Every: time.Hour}, nothing); return err },
	} {
		calls.Go(func() {
			if err := call(); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	if s.await("ttl=30000ms"); proxy.connections.Load() != 0 {
		t.Error(proxy.seen(""))
	}
}

// socketPath is shorter than one in t.TempDir, which can exceed the limit for sockets.
func socketPath(t *testing.T) string {
	folder, err := os.MkdirTemp("", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	return filepath.Join(folder, "s")
}

func TestAUnixSocket(t *testing.T) {
	s := serveOn(t, "unix", socketPath(t), func(r *http.Request) reply {
		if r.Host != "localhost" {
			t.Error(r.Host)
		}
		return lasting(r)
	})
	wantError(t, s.Lock(background, "a", nothing), nil)
}

func TestAMissingSidecarIsLoud(t *testing.T) {
	forEachKind(t, func(t *testing.T, k kind) {
		s := &Sidecar{API: "unix:" + socketPath(t), StartTimeout: 10 * time.Millisecond}
		wantError(t, k.call(background, s, never(t)), ErrUnavailable, s.API, "no such file", "BELLWETHER_API")
	})
}

func TestASidecarThatHasAnsweredIsAwaitedWithAWarning(t *testing.T) {
	t.Parallel()
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			path := socketPath(t)
			s := serveOn(t, "unix", path, lasting)
			wantError(t, k.call(background, s.Sidecar, nothing), nil)
			os.Remove(path)
			ctx, cancel := context.WithCancel(background)
			s.StartTimeout, s.Logger = time.Nanosecond, loggerThatCalls(cancel)
			wantError(t, k.call(ctx, s.Sidecar, never(t)), context.Canceled)
		})
	}
}

func TestAnOutageWarnsAfterASecondAndThenEachMinute(t *testing.T) {
	warnings := 0
	c := &call{log: loggerThatCalls(func() { warnings++ })}
	c.failed(io.EOF)
	c.failingSince = time.Now().Add(-warnAfter)
	c.failed(io.EOF)
	c.failed(io.EOF)
	c.warnedAt = c.warnedAt.Add(-warnEvery)
	c.failed(io.EOF)
	c.failingSince = time.Time{}
	c.failed(os.ErrDeadlineExceeded)
	if warnings != 3 {
		t.Errorf("%d warnings", warnings)
	}
}

func TestAnswersThatCanNeverWork(t *testing.T) {
	const stranger = "not a sidecar's"
	for answer, part := range map[reply]string{
		{400, `{"error":"the reason"}`}: "the reason", {403, `{"error":"the reason"}`}: "the reason",
		{404, `{"error":"nothing"}`}: "0.6.0", {302, ""}: stranger, {200, "<html>"}: stranger, {204, ""}: stranger,
		{200, "{}"}: stranger, {200, "null"}: stranger, {409, "{}"}: stranger, {503, "{}"}: stranger,
		{200, `{"term":7,"valid_for_ms":-1}`}: stranger, {200, strings.Repeat(" ", longestAnswer)}: "too long",
	} {
		for _, k := range kinds {
			wantError(t, k.call(background, serve(t, always(answer)).Sidecar, never(t)), ErrSetting, part)
		}
	}
}

func TestASidecarThatIgnoresTheOwnerIsTooOld(t *testing.T) {
	for _, status := range []int{200, 503} {
		s := serve(t, always(reply{status, `{"term":7,"valid_for_ms":1000,"version":"v"}`}))
		wantError(t, s.Lead(background, never(t)), ErrSetting, "needs Bellwether 0.6.0 or newer")
	}
}

func TestAServerOfAnotherProtocol(t *testing.T) {
	path := socketPath(t)
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for socket, err := listener.Accept(); err == nil; socket, err = listener.Accept() {
			fmt.Fprint(socket, "220 mail ready\r\n")
			io.Copy(io.Discard, socket)
			socket.Close()
		}
	}()
	wantError(t, (&Sidecar{API: "unix:" + path}).Lead(background, never(t)), ErrSetting, "not HTTP")
}
