package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"
)

// routeProbe is a GET route that is requested repeatedly and timed.
type routeProbe struct {
	name string
	addr string
	path func(i int) string // path of the i-th request
	// A response is correct if it contains mark exactly marks times.
	mark  string
	marks int
	under float64 // target latency in milliseconds; 0: no target
	size  float64 // target response size in megabytes; 0: no target

	millis, megabytes []float64
}

// probeRoutes requests every route once per round.
func (b *bench) probeRoutes(ctx context.Context, probes []*routeProbe) error {
	conns := map[string]*conn{}
	for _, a := range probes {
		if conns[a.addr] == nil {
			conns[a.addr] = &conn{addr: a.addr}
			defer conns[a.addr].close()
		}
	}
	for i := range b.scale.Requests {
		progress("  round %d of %d", i+1, b.scale.Requests)
		next := time.Now().Add(b.scale.RequestGap)
		for _, a := range probes {
			if err := a.once(ctx, conns[a.addr], i); err != nil {
				return err
			}
		}
		if i+1 < b.scale.Requests && !waitUntil(ctx, next) {
			return ctx.Err()
		}
	}
	return nil
}

// once times one request, up to the last byte of the response.
func (a *routeProbe) once(ctx context.Context, c *conn, i int) error {
	request := newRequest(http.MethodGet, a.path(i), "")
	began := time.Now()
	got, err := c.do(ctx, request)
	took := time.Since(began)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", a.name, err)
	case got.status != http.StatusOK:
		return unexpected(request, got)
	}
	if n := bytes.Count(got.body, []byte(a.mark)); n != a.marks {
		return fmt.Errorf("%s: the response contains %q %d times, want %d: %w", a.name, a.mark, n, a.marks, unexpected(request, got))
	}
	a.millis = append(a.millis, took.Seconds()*1000)
	a.megabytes = append(a.megabytes, float64(len(got.body))/1e6)
	return nil
}

// report adds the latency, and the response size if it has a target.
func (a *routeProbe) report(out *outcome) {
	limit := target{}
	if a.under > 0 {
		limit = under(a.under)
	}
	out.add(a.name, "ms", a.millis, limit)
	if a.size > 0 {
		out.add(a.name, "MB", a.megabytes, under(a.size))
	}
}
