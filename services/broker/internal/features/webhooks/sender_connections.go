package webhooks

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Many servers close an idle connection after 5 s, and a request that begins at that moment must be repeated.
	idleConnectionTimeout = 4 * time.Second
	// maxConnectionAge is the time after which no request begins on a connection. A busy webhook would
	// otherwise never look its host up again, nor use a new certificate.
	maxConnectionAge = 30 * time.Second
)

// connections keeps the connections of all webhooks. It is safe for concurrent use.
type connections struct {
	// unpooled opens a connection for each request.
	unpooled *http.Transport
	open     atomic.Int64

	mu        sync.Mutex // protects the fields below
	pool      *http.Transport
	replaceAt time.Time
}

func newConnections(d *dialer, maxIdle int) *connections {
	c := new(connections)
	// A transport that is used without a client follows no redirects. With its own dialers, it uses HTTP/1.1.
	c.pool = &http.Transport{
		DialContext:            c.counting(d, false),
		DialTLSContext:         c.counting(d, true),
		DisableCompression:     true,
		MaxIdleConns:           maxIdle,
		MaxIdleConnsPerHost:    maxIdle,
		IdleConnTimeout:        idleConnectionTimeout,
		MaxResponseHeaderBytes: maxResponseHeaderBytes,
	}
	c.unpooled = c.pool.Clone()
	c.unpooled.DisableKeepAlives = true
	return c
}

// pooled returns the transport for a request that begins now. net/http cannot limit the age of a connection, so
// the whole pool is replaced. The former one closes its connections as their requests end.
func (c *connections) pooled(now time.Time) *http.Transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !now.Before(c.replaceAt) {
		go c.pool.CloseIdleConnections() // closing a TLS connection can block
		c.pool, c.replaceAt = c.pool.Clone(), now.Add(maxConnectionAge)
	}
	return c.pool
}

// counting returns a dial function whose connections are counted in c.open until they are closed.
func (c *connections) counting(d *dialer, secure bool) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		conn, err := d.dial(ctx, address, secure)
		if err != nil {
			return nil, err
		}
		c.open.Add(1)
		return &countedConn{Conn: conn, uncount: sync.OnceFunc(func() { c.open.Add(-1) })}, nil
	}
}

type countedConn struct {
	net.Conn
	uncount func()
}

func (c *countedConn) Close() error {
	c.uncount()
	return c.Conn.Close()
}
