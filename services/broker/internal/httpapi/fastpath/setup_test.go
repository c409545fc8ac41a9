package fastpath_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
)

const (
	idleTimeout = time.Minute
	get         = "GET /a?b=c HTTP/1.1\r\nHost: x\r\n\r\n"
	getOther    = "GET /other HTTP/1.1\r\nHost: x\r\n\r\n" // Takes rejects this request
	getOwn      = "GET /own HTTP/1.1\r\nHost: x\r\n\r\n"   // the test's own handler serves this request
)

func post(path, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
}

// rig is net/http's server with a fast path.
type rig struct{ *fastpath.Server }

// newRig serves /own with own and all other paths with mirror. If on is false, the fast path takes
// no connection.
func newRig(on bool, own http.HandlerFunc) *rig {
	g := &rig{}
	g.Server = fastpath.New(fastpath.Config{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if own != nil && r.URL.Path == "/own" {
				own(w, r)
				return
			}
			mirror(w, r)
		}),
		Takes:   func(r *http.Request) bool { return on && r.URL.Path != "/other" },
		Context: func(net.Conn) context.Context { return context.Background() },
		GiveBack: func(conn net.Conn, unread []byte) {
			g.serve(rewound{conn, io.MultiReader(bytes.NewReader(unread), conn)})
		},
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context { return ctx },
		IdleTimeout: idleTimeout, ReadHeaderTimeout: idleTimeout, ErrorLog: log.New(io.Discard, "", 0),
	})
	return g
}

// mirror responds with a dump of the request.
func mirror(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	say(w, fmt.Sprintln(r.Method, r.Host, r.URL, r.Proto, r.RemoteAddr, r.Header, r.ContentLength, err)+string(body))
}

func say(w http.ResponseWriter, text string) {
	w.Header()["Content-Type"], w.Header()["Content-Length"] = []string{"text/plain"}, []string{strconv.Itoa(len(text))}
	if len(text)%2 == 0 { // a response with a third header takes another code path
		w.Header().Set("Cache-Control", "no-store")
	}
	_, _ = io.WriteString(w, text)
}

func (g *rig) serve(conn net.Conn) { _ = g.Serve(&once{conn}) }

// once is a listener that accepts one connection.
type once struct{ conn net.Conn }

func (l *once) Accept() (conn net.Conn, err error) {
	if conn, l.conn = l.conn, nil; conn == nil {
		err = net.ErrClosed
	}
	return conn, err
}
func (*once) Close() error   { return nil }
func (*once) Addr() net.Addr { return &net.TCPAddr{} }

// rewound is a connection that reads from a separate reader.
type rewound struct {
	net.Conn
	from io.Reader
}

func (c rewound) Read(p []byte) (int, error) { return c.from.Read(p) }

// client is the client's end of a pipe.
type client struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

// dial returns a client that has made some plain requests.
func (g *rig) dial(t *testing.T, requests int) *client {
	t.Helper()
	ours, theirs := net.Pipe()
	t.Cleanup(func() { _ = ours.Close() })
	g.serve(theirs)
	c := &client{Conn: ours, t: t, in: bufio.NewReader(ours)}
	for range requests {
		c.call(get)
	}
	return c
}

func (c *client) send(request string) { go func() { _, _ = io.WriteString(c, request) }() }

func (c *client) call(request string) (*http.Response, string) {
	c.t.Helper()
	c.send(request)
	return c.readResponse()
}

func (c *client) readResponse() (*http.Response, string) {
	c.t.Helper()
	res, err := http.ReadResponse(c.in, nil)
	require.NoError(c.t, err)
	var body strings.Builder
	_, err = io.Copy(&body, res.Body)
	require.NoError(c.t, err)
	require.NoError(c.t, res.Body.Close())
	return res, body.String()
}

// closesAfter reads until EOF and returns how long that took.
func (c *client) closesAfter() time.Duration {
	began := time.Now()
	_, _ = io.Copy(io.Discard, c.in)
	return time.Since(began)
}
