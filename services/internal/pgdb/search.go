package pgdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// The driver tries the hosts of a URL one after the other, so a silent host costs every new connection
// a whole connect timeout. A search tries all at once, and new connections then begin with its result.

const (
	// searchInterval is the time between two attempts at one endpoint during a search.
	searchInterval = time.Second
	// searchAttempts limits the attempts at one endpoint that run at once. A later one may succeed
	// while an earlier one hangs, if the address has moved to another server.
	searchAttempts = 3
	// searchGrace is how long a search that has found a primary waits for one that was promoted later.
	searchGrace = 250 * time.Millisecond
)

// endpoint is one address of one of the configured hosts.
type endpoint struct {
	host string
	port uint16
	ip   string // empty for a Unix socket
}

func hostsOf(cfg *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: cfg.Host, Port: cfg.Port, TLSConfig: cfg.TLSConfig}}, cfg.Fallbacks...)
}

// tryFirst makes cfg begin with e. The host is still resolved for each connection.
func (e *endpoint) tryFirst(cfg *pgconn.Config) {
	hosts, lookup := hostsOf(cfg), cfg.LookupFunc
	if i := slices.IndexFunc(hosts, func(h *pgconn.FallbackConfig) bool { return h.Host == e.host && h.Port == e.port }); i > 0 {
		hosts[0], hosts[i] = hosts[i], hosts[0]
	}
	cfg.Host, cfg.Port, cfg.TLSConfig, cfg.Fallbacks = hosts[0].Host, hosts[0].Port, hosts[0].TLSConfig, hosts[1:]
	cfg.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		ips, err := lookup(ctx, host)
		if i := slices.Index(ips, e.ip); i > 0 {
			ips[0], ips[i] = ips[i], ips[0]
		}
		return ips, err
	}
}

// endpoints resolves the configured hosts, and leaves out those without an address.
func endpoints(ctx context.Context, cfg *pgconn.Config) ([]endpoint, error) {
	var found []endpoint
	var errs []error
	for _, h := range hostsOf(cfg) {
		ips := []string{""}
		if !isSocket(h.Host) {
			var err error
			ips, err = cfg.LookupFunc(ctx, h.Host)
			errs = append(errs, err)
		}
		for _, ip := range ips {
			found = append(found, endpoint{h.Host, h.Port, ip})
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("resolve the hosts: %w", errors.Join(errs...))
	}
	return found, nil
}

// candidate is the result of an attempt at an endpoint. It has an open connection unless err is set.
type candidate struct {
	index int // of the endpoint
	conn  *pgconn.PgConn
	state *serverState
	err   error
}

// beats prefers the later timeline, then a server that accepts writes, then the earlier endpoint.
func (c *candidate) beats(other *candidate) bool {
	switch {
	case other == nil || other.state.replacedBy(c.state):
		return true
	case c.state.replacedBy(other.state):
		return false
	case c.state.role != other.state.role:
		return c.state.role == rolePrimary || other.state.role == roleStandby
	}
	return c.index < other.index
}

// Locate finds the primary if there are several hosts, so that a silent one delays no connection.
func (db *DB) Locate(ctx context.Context) error {
	if len(db.conn.Fallbacks) == 0 {
		return nil
	}
	found, err := acrossChanges(ctx, db.tracker, db.search)
	if db.tracker.noteLogin(err); err != nil {
		return fmt.Errorf("%w: %w", ErrPool, err)
	}
	closeConn(ctx, found.conn)
	return nil
}

// search records the best server that it finds within the connect timeout. The caller closes the
// connection of the result.
func (db *DB) search(ctx context.Context) (*candidate, error) {
	during := db.tracker.epoch.Load()
	cc, err := db.connConfig()
	if err != nil {
		return nil, err
	}
	all, err := endpoints(ctx, &cc.Config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, cc.ConnectTimeout, ErrAbandoned)
	defer cancel()
	found, err := bestOf(ctx, len(all), func(ctx context.Context, i int) *candidate {
		c := &candidate{index: i}
		c.conn, c.state, c.err = db.visit(ctx, cc.Config.Copy(), all[i])
		return c
	})
	if err != nil {
		return nil, err
	}
	db.tracker.preferred.Store(&all[found.index])
	if err := db.tracker.record(found.state, during); err != nil {
		closeConn(ctx, found.conn)
		return nil, err
	}
	return found, nil
}

// visit connects to one endpoint, and fails unless the process may use its server.
func (db *DB) visit(ctx context.Context, cfg *pgconn.Config, e endpoint) (*pgconn.PgConn, *serverState, error) {
	e.tryFirst(cfg)
	cfg.Fallbacks, cfg.LookupFunc = nil, func(context.Context, string) ([]string, error) { return []string{e.ip}, nil }
	conn, err := pgconn.ConnectConfig(ctx, cfg)
	if err != nil {
		return nil, nil, err
	}
	s, err := db.tracker.readState(ctx, conn)
	if err == nil {
		db.tracker.mu.Lock()
		err = db.tracker.admit(s)
		db.tracker.mu.Unlock()
	}
	if err != nil {
		closeConn(ctx, conn)
		return nil, nil, err
	}
	return conn, s, nil
}

// bestOf makes attempts at n endpoints until each has a result, a primary is found, or ctx ends. It
// goes back to those that have failed, because a standby may be promoted while another endpoint is silent.
func bestOf(ctx context.Context, n int, attempt func(ctx context.Context, i int) *candidate) (best *candidate, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := func() { cancel(ErrAbandoned) }
	results, running, errs := make(chan *candidate), make([]int, n), make([]error, n)
	finished := make([]bool, n)
	start := func() {
		for i := range n {
			if running[i] < searchAttempts && ctx.Err() == nil {
				running[i]++
				go func() { results <- attempt(ctx, i) }()
			}
		}
	}
	again, stopSoon := time.NewTicker(searchInterval), sync.OnceFunc(func() { time.AfterFunc(searchGrace, stop) })
	defer again.Stop()
	for start(); slices.Max(running) > 0; {
		select {
		case <-again.C:
			start()
		case c := <-results:
			running[c.index]--
			if !finished[c.index] {
				finished[c.index], errs[c.index] = true, c.err
			}
			if c.err == nil && c.beats(best) {
				best, c = c, best
			}
			if c != nil && c.err == nil {
				closeConn(ctx, c.conn)
			}
			if !slices.Contains(finished, false) {
				stop()
			} else if best != nil && best.state.role == rolePrimary {
				stopSoon()
			}
		}
	}
	if best == nil {
		return nil, cmp.Or(errors.Join(errs...), ctx.Err())
	}
	return best, nil
}
