package bellwethertest

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	thisReplica, otherReplica = "this-replica", "another-replica"
	// The sidecar's default for --answer-validity.
	answerValidity = time.Second
)

// line answers the requests of one call as a sidecar would. The replica's mutex guards its fields.
type line struct {
	*replica
	// What the call has got last.
	seat *seat
	lose func()
}

type fields = map[string]any

func (l *line) OnLoss(lose func()) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.lose = lose; l.seat != nil && l.seat.state == Lost {
		lose()
	}
}

func (l *line) Exchange(ctx context.Context, method, target string) (int, []byte, error) {
	path, encoded, _ := strings.Cut(target, "?")
	query, _ := url.ParseQuery(encoded)
	parts := strings.Split(path, "/")
	wanted := right{parts[1], Leadership}
	if len(parts) > 2 {
		wanted.name, _ = url.PathUnescape(parts[2])
	}
	givesBack := method == http.MethodDelete || len(parts) > 3
	wait, _ := time.ParseDuration(query.Get("wait"))
	sent, timer := time.Now(), time.NewTimer(wait)
	defer timer.Stop()
	for {
		l.mutex.Lock()
		status, body := http.StatusOK, fields{}
		if givesBack {
			l.giveBack(query.Get("exit_code"))
		} else {
			status, body = l.reply(wanted, query)
		}
		change := l.change
		l.mutex.Unlock()
		waits := body["version"] == query.Get("seen") || wanted.route == "locks" && status == http.StatusConflict
		if waited := time.Since(sent); !waits || waited >= wait {
			body["waited_ms"] = waited.Milliseconds()
			text, _ := json.Marshal(body)
			return status, text, nil
		}
		select {
		case <-change:
		case <-timer.C:
		case <-ctx.Done():
			return 0, nil, ctx.Err()
		}
	}
}

func (l *line) giveBack(exitCode string) {
	if l.seat != nil {
		l.free(l.seat, cmp.Or(map[string]RunState{"": Lost, "0": Succeeded}[exitCode], Failed))
	}
	// Lead asks again on the same line.
	l.seat, l.lose = nil, nil
}

// seatFor returns the seat that the call has, or else a free one, or nil.
func (l *line) seatFor(wanted right, of int) *seat {
	if l.seat != nil && l.seat.state == Running {
		return l.seat
	}
	// A member of a group stays one after a loss. Other calls get no second right once their work has begun.
	if l.lose != nil && wanted.route != "shards" {
		return nil
	}
	s := l.take(l, wanted, of)
	l.seat = cmp.Or(s, l.seat)
	return s
}

func (l *line) reply(wanted right, query url.Values) (int, fields) {
	of, _ := strconv.Atoi(query.Get("of"))
	var other int
	if wanted.route == "shards" && l.has(func(s *seat) bool { other = s.of; return s.right == wanted && s.of != of }) {
		return http.StatusConflict, fields{"error": "another member uses of=" + strconv.Itoa(other)}
	}
	s := l.seatFor(wanted, of)
	if s == nil {
		return l.refusal(wanted, query)
	}
	if wanted.route == "once" {
		return http.StatusOK, fields{"yours": true, "by": thisReplica, "slot": time.Unix(s.term, 0)}
	}
	validity, _ := time.ParseDuration(query.Get("valid_for"))
	body := fields{
		"term": s.term, "index": s.index, "owner": query.Get("owner"), "version": strconv.FormatInt(s.term, 10),
		"valid_for_ms": cmp.Or(validity, answerValidity).Milliseconds(),
	}
	if wanted.route == "shards" {
		shards := make([]fields, of)
		for index := range shards {
			shards[index] = fields{"index": index, "term": s.term}
		}
		body["shards"], body["stopping"] = shards, []fields{}
	}
	return http.StatusOK, body
}

func (l *line) refusal(wanted right, query url.Values) (int, fields) {
	holder := thisReplica
	if l.isRefused(wanted.name) {
		holder = otherReplica
	}
	switch why := holder + " has it"; {
	case wanted.route == "leader":
		return http.StatusServiceUnavailable, fields{"term": 0, "version": "0", "owner": query.Get("owner")}
	case wanted.route == "shards":
		validity, _ := time.ParseDuration(query.Get("valid_for"))
		return http.StatusOK, fields{
			"shards": []fields{}, "stopping": []fields{}, "version": "0", "valid_for_ms": validity.Milliseconds(),
		}
	case query.Has("term"):
		return http.StatusPreconditionFailed, fields{"error": why}
	default:
		return http.StatusConflict, fields{"yours": false, "holder": holder, "by": holder, "error": why}
	}
}
