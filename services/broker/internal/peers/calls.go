package peers

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/queenmq/queen/services/internal/socket"
)

const (
	// TransferTimeout bounds the reading of a large request, and the writing of a reply.
	TransferTimeout = 8 * time.Second
	// incomingBytes limits the large calls of peers that are in memory. Smaller ones are bounded by
	// the limits of their senders.
	incomingBytes = 32 << 20
	smallCall     = 16 << 10
	dialTimeout   = 2 * time.Second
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

// Handler serves the call of a peer, which TLS has authenticated. It returns an error only for a
// request that it cannot parse, before it writes a reply.
type Handler func(ctx context.Context, request []byte, reply io.Writer) error

// Handle registers the handler of a protocol, such as "ephemeral/v1". Call it before Join.
func (c *Cluster) Handle(protocol string, handle Handler) {
	c.handlers.HandleFunc("POST /"+protocol, func(w http.ResponseWriter, req *http.Request) {
		if req.ContentLength > smallCall {
			memory := c.incoming.Reservation()
			defer memory.Release()
			if memory.Grow(req.Context(), 2*req.ContentLength) != nil { // the handler may copy the payloads
				return // the peer has given up
			}
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(TransferTimeout))
		}
		request := make([]byte, max(req.ContentLength, 0))
		_, err := io.ReadFull(req.Body, request)
		if err == nil {
			err = handle(req.Context(), request, &replyWriter{w: w})
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	})
}

// ErrProtocol means that a peer does not serve a protocol.
var ErrProtocol = errors.New("the peer does not serve the protocol")

// HandleConn registers a protocol that has connections of its own, which TLS has authenticated. A
// connection is closed when serve returns. Call it before Join.
func (c *Cluster) HandleConn(protocol string, serve func(*tls.Conn)) {
	c.protocols[protocol] = func(_ *http.Server, conn *tls.Conn, _ http.Handler) { serve(conn) }
}

// Dial opens a connection for a protocol that the peer has registered with HandleConn.
func (c *Cluster) Dial(ctx context.Context, to *Member, protocol string) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	tcp, err := new(net.Dialer).DialContext(ctx, "tcp", to.Addr)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(socket.Direct(tcp), c.tls(protocol))
	if err = conn.HandshakeContext(ctx); err == nil && conn.ConnectionState().NegotiatedProtocol != protocol {
		err = ErrProtocol
	}
	if err != nil {
		_ = tcp.Close()
		return nil, err
	}
	return conn, nil
}

// tls returns a configuration that prefers the given protocols to HTTP/2.
func (c *Cluster) tls(protocols ...string) *tls.Config {
	config := c.pool.TLS()
	config.NextProtos = slices.Concat(protocols, config.NextProtos)
	return config
}

// replyWriter starts the timeout of a reply with its first byte, because a handler may wait before it.
type replyWriter struct {
	w       http.ResponseWriter
	started bool
}

func (r *replyWriter) Write(p []byte) (int, error) {
	if !r.started {
		r.started = true
		_ = http.NewResponseController(r.w).SetWriteDeadline(time.Now().Add(TransferTimeout))
	}
	return r.w.Write(p)
}

func (c *Cluster) serve() {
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
	c.server = &http.Server{
		Handler: &c.handlers, HTTP2: h2, ReadHeaderTimeout: dialTimeout, Protocols: new(http.Protocols),
		TLSConfig: c.tls(slices.Collect(maps.Keys(c.protocols))...), TLSNextProto: c.protocols,
		ErrorLog: slog.NewLogLogger(c.log.Handler(), slog.LevelDebug),
	}
	c.server.Protocols.SetHTTP2(true) // TLSNextProto switches the default off
	// The listener fails only when it is closed.
	c.serving.Go(func() { _ = c.server.ServeTLS(c.pool.Listener(), "", "") })
}

// Call sends a request to a peer's handler for the protocol, and returns the reply, which the caller closes.
func (c *Cluster) Call(ctx context.Context, to *Member, protocol string, request []byte) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+to.Addr+"/"+protocol, bytes.NewReader(request))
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
