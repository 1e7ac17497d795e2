package bellwether

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"bellwether.dev/clients/go/internal/double"
)

// The sidecar's longest answer lists 10,240 stopping shards, in about 700 kB.
const longestAnswer = 1 << 20

var (
	errNotHTTP = errors.New("it is not HTTP")
	errTooLong = errors.New("it is too long")
)

// connection sends one request at a time. Unlike an http.Client, it knows no proxy and no redirect, and it has no
// goroutine that could outlive a call.
type connection struct {
	address address
	socket  net.Conn
	// If it is set, it answers, and there is no socket.
	double double.Line
	// Whether the last request was sent and has no answer. The sidecar may then have granted it.
	isOpenEnded bool
}

func (c *connection) exchange(ctx context.Context, method, target string, timeout time.Duration) (
	*http.Response, []byte, error,
) {
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	if c.double != nil {
		status, body, err := c.double.Exchange(ctx, method, target)
		return &http.Response{StatusCode: status}, body, err
	}
	deadline := time.Now().Add(timeout)
	if c.socket == nil {
		dialer := net.Dialer{Deadline: deadline}
		socket, err := dialer.DialContext(ctx, c.address.network, c.address.target)
		if err != nil {
			return nil, nil, err
		}
		c.socket = socket
	}
	socket := c.socket
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	response, body, err := c.writeAndRead(method, target, deadline)
	c.isOpenEnded = err != nil
	if !stop() || err != nil || response.Close {
		c.close()
	}
	return response, body, err
}

func (c *connection) writeAndRead(method, target string, deadline time.Time) (*http.Response, []byte, error) {
	if err := c.socket.SetDeadline(deadline); err != nil {
		return nil, nil, err
	}
	const request = "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: 0\r\n\r\n"
	if _, err := fmt.Fprintf(c.socket, request, method, target, c.address.host); err != nil {
		return nil, nil, err
	}
	limited := &io.LimitedReader{R: c.socket, N: longestAnswer}
	reader := bufio.NewReader(limited)
	if start, err := reader.Peek(len("HTTP/")); err != nil {
		return nil, nil, fmt.Errorf("no answer: %w", err)
	} else if string(start) != "HTTP/" {
		return nil, nil, errNotHTTP
	}
	var body []byte
	response, err := http.ReadResponse(reader, nil)
	if err == nil {
		body, err = io.ReadAll(response.Body)
	}
	if limited.N == 0 {
		err = errTooLong
	}
	return response, body, err
}

func (c *connection) close() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}
