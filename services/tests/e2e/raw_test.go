package e2e_test

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// chunkedPost sends a body without declaring its length.
func chunkedPost(t *testing.T, b *harness.Broker, path string, body []byte) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.URL+path, io.MultiReader(bytes.NewReader(body)))
	require.NoError(t, err)
	identify(b, req)
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { _ = res.Body.Close() }()
	return res.StatusCode
}

// identify adds the header that the broker's client would send, if any.
func identify(b *harness.Broker, req *http.Request) {
	if name, value := b.Identity(req.URL.Path); name != "" {
		req.Header.Set(name, value)
	}
}

// identified is identify for the text of one or more requests.
func identified(b *harness.Broker, requests string) string {
	return requestLine.ReplaceAllStringFunc(requests, func(line string) string {
		if name, value := b.Identity(strings.Fields(line)[0]); name != "" {
			return line + name + ": " + value + "\r\n"
		}
		return line
	})
}

// requestLine matches the path and the version of a request.
var requestLine = regexp.MustCompile(` /\S* HTTP/1\.[01]\r\n`)

// hashes returns the concatenated 16-byte hashes of ids.
func hashes(ids ...string) []byte {
	var out []byte
	for _, id := range ids {
		sum := xxh3.HashString128(id).Bytes()
		out = append(out, sum[:]...)
	}
	return out
}

// rawConn is a keep-alive connection on which the test reads and writes raw HTTP.
type rawConn struct {
	net.Conn
	in     *bufio.Reader
	broker *harness.Broker
}

func dial(t *testing.T, b *harness.Broker) *rawConn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(b.URL, "http://"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return &rawConn{Conn: conn, in: bufio.NewReader(conn), broker: b}
}

// send writes one request.
func (c *rawConn) send(t *testing.T, request string) {
	t.Helper()
	_, err := io.WriteString(c, identified(c.broker, strings.ReplaceAll(request, "\n", "\r\n")))
	require.NoError(t, err)
}

// head reads up to the empty line after the headers.
func (c *rawConn) head(t *testing.T) string {
	t.Helper()
	var out strings.Builder
	for {
		line, err := c.in.ReadString('\n')
		require.NoError(t, err)
		if line == "\r\n" {
			return out.String()
		}
		out.WriteString(line)
	}
}

func TestExpectContinueIsHonoured(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	c := dial(t, b)
	body := `{"items":[{"queue":"` + q + `","payload":1}]}`
	c.send(t, "POST /api/v1/push HTTP/1.1\nHost: localhost\nExpect: 100-continue\nTransfer-Encoding: chunked\n\n")
	require.True(t, strings.HasPrefix(c.head(t), "HTTP/1.1 100"))
	c.send(t, strconv.FormatInt(int64(len(body)), 16)+"\n"+body+"\n0\n\n")
	require.True(t, strings.HasPrefix(c.head(t), "HTTP/1.1 201"))
}

func TestHalfARequestStoresNothing(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	c := dial(t, b)
	c.send(t, "POST /api/v1/push HTTP/1.1\nHost: localhost\nContent-Length: 1000\n\n"+`{"items":[{"queue":"`+q+`","payload":1}]}`)
	require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
	require.NotContains(t, c.head(t), "HTTP/1.1 2")
	require.False(t, b.DB.HasQueue(t, q))
}
