package soak

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	responseTimeout = 30 * time.Second // in addition to a pop's wait time
	maxReply        = 64 << 20

	pauseMin = 10 * time.Millisecond
	pauseMax = 500 * time.Millisecond
)

// The kinds of errors.
const (
	kindRejected = "refused" // connection refused: the request was not sent
	kindReset    = "reset"
	kindClosed   = "closed" // the connection closed without a response
	kindTimeout  = "timeout"
	kindOther    = "other"
)

// closedIdle is the text of net/http's error for an idle connection that the server closed. The
// error value is not exported.
const closedIdle = "server closed idle connection"

// errGivenUp means that a request got no usable response before its retries timed out.
var errGivenUp = errors.New("given up")

// client sends requests as application clients do. It retries after transport errors and after
// retryable statuses.
type client struct {
	cfg   *Config
	tally *tally
	http  *http.Client
	next  atomic.Uint64
}

func newClient(cfg *Config, t *tally) *client {
	return &client{cfg: cfg, tally: t, http: &http.Client{
		Timeout: cfg.Poll + responseTimeout,
		Transport: &http.Transport{
			MaxIdleConnsPerHost: maxClients, DialContext: cfg.Dial, DisableCompression: true, Proxy: nil,
		},
	}}
}

// request is one HTTP request and its expected status.
type request struct {
	what         string // kind of request, as named in the result
	method, path string
	body         []byte
	status       int // expected status; 204 is accepted too
}

// reply is a response with the expected status.
type reply struct {
	status int
	body   []byte
	sent   time.Time // when the successful attempt was sent
	// lost is the number of earlier attempts that may have taken effect.
	lost int
}

// send retries a request until it gets the expected status, the timeout passes or ctx ends.
func (c *client) send(ctx context.Context, r request) (reply, error) {
	began, lost := time.Now(), 0
	for attempt := 0; ; attempt++ {
		got, err := c.once(ctx, r)
		kind := kindOf(err)
		switch {
		case ctx.Err() != nil:
			return reply{lost: lost + 1}, ctx.Err()
		case kind != "":
			c.tally.failed(r.what, kind, "%v", err)
			if kind != kindRejected {
				lost++
			}
			if kind == kindTimeout || kind == kindOther {
				c.tally.unexpectedly(r.what+" "+kind, "%v", err)
			}
		case got.status == r.status || got.status == http.StatusNoContent:
			c.tally.took(r.what, time.Since(began))
			got.lost += lost
			return got, nil
		case got.status != http.StatusTooManyRequests && got.status != http.StatusServiceUnavailable:
			c.tally.unexpectedly(fmt.Sprintf("%s %d", r.what, got.status), "%.200s", got.body)
			lost++
		default:
			c.tally.deferred(fmt.Sprintf("%s %d %s", r.what, got.status, reasonOf(got.body)))
		}
		if time.Since(began) > c.cfg.Timeout {
			c.tally.unanswered.Add(1)
			c.tally.problem("%s was given up after %v", r.what, time.Since(began).Round(time.Millisecond))
			return reply{lost: lost}, errGivenUp
		}
		if attempt+1 >= len(c.cfg.URLs) { // every URL has been tried
			sleep(ctx, min(pauseMin<<min(attempt, 10), pauseMax))
		}
	}
}

// reasonOf returns the code of an error response, or its text if it has no code.
func reasonOf(body []byte) string {
	var e struct{ Error, Code string }
	_ = json.Unmarshal(body, &e) // any other body has no reason
	return cmp.Or(e.Code, e.Error)
}

// once makes one attempt.
func (c *client) once(ctx context.Context, r request) (reply, error) {
	target := c.cfg.URLs[(c.next.Add(1)-1)%uint64(len(c.cfg.URLs))] + r.path
	var conns []string
	// Go's transport retries some requests by itself when a reused connection turns out to be
	// closed. Clients in other languages do not, so count those as errors.
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) {
		conns = append(conns, fmt.Sprintf("%v to %v, idle for %v", i.Conn.LocalAddr(), i.Conn.RemoteAddr(), i.IdleTime))
	}})
	req, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return reply{}, err
	}
	if len(r.body) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	sent := time.Now()
	res, err := c.http.Do(req)
	lost := max(len(conns)-1, 0)
	for _, conn := range conns[:lost] {
		c.tally.failed(r.what, kindClosed, "%s: repeated by the transport", conn)
	}
	if err != nil {
		return reply{}, err
	}
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxReply))
	if err != nil {
		return reply{}, err
	}
	c.tally.responded(r.what, res.StatusCode)
	return reply{status: res.StatusCode, body: body, sent: sent, lost: lost}, nil
}

// kindOf classifies an error. It returns "" for nil.
func kindOf(err error) string {
	var timeout net.Error
	switch {
	case err == nil:
		return ""
	case errors.Is(err, syscall.ECONNREFUSED):
		return kindRejected
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return kindReset
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed),
		strings.Contains(err.Error(), closedIdle):
		return kindClosed
	case errors.As(err, &timeout) && timeout.Timeout():
		return kindTimeout
	}
	return kindOther
}

// renew closes idle connections periodically.
func (c *client) renew(ctx context.Context) {
	for c.cfg.Renew > 0 && sleep(ctx, c.cfg.Renew) {
		c.http.CloseIdleConnections()
	}
}

// sleep waits for a random time between d/2 and d, and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d/2 + rand.N(d/2+1))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
