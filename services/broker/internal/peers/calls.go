package peers

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"
)

const (
	// callPath carries the version of the protocol.
	callPath    = "/ephemeral/v1"
	dialTimeout = 2 * time.Second
	// closeTimeout is short, because a broker that has left only rejects calls.
	closeTimeout = 250 * time.Millisecond
	// pingAfter is the silence after which a connection is probed, and the time for the reply.
	pingAfter = 5 * time.Second
	// maxStreams lets all waiting pops of a peer share one connection.
	maxStreams = 1 << 20
	// The window of a connection is much larger than that of a stream, so that calls which wait for
	// memory do not block the others.
	streamWindow     = 256 << 10
	connectionWindow = 16 << 20
)

// ErrNotSent marks the error of a call that never reached the peer, and is safe to repeat.
var ErrNotSent = errors.New("no connection")

func (c *Cluster) serve(calls http.Handler) {
	h2 := &http.HTTP2Config{
		MaxConcurrentStreams: maxStreams, SendPingTimeout: pingAfter, PingTimeout: pingAfter,
		MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connectionWindow,
	}
	dialer := &tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: c.pool.TLS()}
	c.transport = &http.Transport{
		ForceAttemptHTTP2: true, HTTP2: h2, DisableCompression: true,
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, addr)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
			}
			return conn, nil
		},
	}
	mux := http.NewServeMux()
	mux.Handle(http.MethodPost+" "+callPath, calls)
	c.server = &http.Server{
		Handler: mux, TLSConfig: c.pool.TLS(), HTTP2: h2, ReadHeaderTimeout: dialTimeout,
		ErrorLog: slog.NewLogLogger(c.log.Handler(), slog.LevelDebug),
	}
	// The listener fails only when it is closed.
	c.serving.Go(func() { _ = c.server.ServeTLS(c.pool.Listener(), "", "") })
}

// Call sends a request to a peer, and returns the body of the response, which the caller closes.
func (c *Cluster) Call(ctx context.Context, to *Member, request []byte) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+to.Addr+callPath, bytes.NewReader(request))
	if err != nil {
		return nil, err
	}
	// The transport repeats a POST only if the peer has certainly not processed it.
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("the peer responded with status %d", resp.StatusCode), resp.Body.Close())
	}
	return resp.Body, nil
}

// Close lets running calls finish, and closes the connections to and from peers.
func (c *Cluster) Close(ctx context.Context) {
	if c.server == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	_ = c.server.Shutdown(ctx) // Close ends what is left
	_ = c.server.Close()
	c.serving.Wait()
	c.transport.CloseIdleConnections()
}
