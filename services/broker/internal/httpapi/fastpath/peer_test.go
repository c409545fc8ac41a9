package fastpath_test

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
)

// script is a client that sends its packets without waiting for responses and then closes its side.
type script struct {
	net.Conn
	packets   []string
	responses io.Writer
}

func (s *script) Read(p []byte) (int, error) {
	if len(s.packets) == 0 {
		return 0, io.EOF
	}
	n := copy(p, s.packets[0])
	if s.packets[0] = s.packets[0][n:]; s.packets[0] == "" {
		s.packets = s.packets[1:]
	}
	return n, nil
}

func (s *script) Write(p []byte) (int, error)    { return s.responses.Write(p) }
func (*script) SetReadDeadline(time.Time) error  { return nil }
func (*script) SetWriteDeadline(time.Time) error { return nil }

// play returns when the server has closed the connection.
func (g *rig) play(responses io.Writer, packets ...string) {
	ours, theirs := net.Pipe()
	g.serve(&script{Conn: theirs, packets: packets, responses: responses})
	_, _ = io.Copy(io.Discard, ours)
}

// Any input, split at any point, must get the same responses as from net/http alone.
func FuzzSameAsNetHTTP(f *testing.F) {
	const head = "POST /a HTTP/1.1\r\nHost: x\r\n"
	for _, sent := range []string{
		get, getOther, post("/a", get), post("/a", ""), post("/a", strings.Repeat("b", 9000)),
		post("/a", "1") + post("/a", "22") + post("/b", "1") + get + post("/c", "") + post("/a", "3") + post("/b", "4"),
		post("/a", "b") + "\r\n", post("/a", "") + "\r\n\r\n", post("/a", "b") + "\r\n\r\n\n", "\r\n",
		head + "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		head + "Transfer-Encoding : chunked\r\n\r\n",
		head + "Transfer-Encoding: identity\r\n\r\n",
		head + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
		head + "Content-Length: +1\r\n\r\na",
		head + "Content-Length:\r\n 1\r\n\r\na",
		head + "Content-Length: 9999\r\n\r\n",
		head + "Content-Length: 1\n\na",
		head + "Content-Length: 1\r\nExpect: 100-continue\r\n\r\na",
		head + "Connection: close\r\n\r\n",
		head + "Host: y\r\n\r\n",
		head + "A: \x00\r\n\r\n",
		head + "A: " + strings.Repeat("b", 5000) + "\r\n\r\n",
		"GET /a HTTP/1.1\r\n\r\n", "GET /a HTTP/1.1\r\nHost: a/b\r\n\r\n", "GET http://y/a HTTP/1.1\r\n\r\n",
		"GET /%zz HTTP/1.1\r\nHost: x\r\n\r\n", "HEAD /a HTTP/1.1\r\nHost: x\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
	} {
		for _, cut := range []int{0, 10, len(sent) - 1} {
			f.Add(sent, uint(cut))
		}
	}
	aside := regexp.MustCompile("(Date: .*|Connection: close)\r\n") // the position of these headers differs
	f.Fuzz(func(t *testing.T, sent string, cut uint) {
		cut %= uint(len(sent) + 1)
		streak := strings.Repeat(get, fastpath.Streak)
		responses := func(on bool) string {
			var all bytes.Buffer
			newRig(on, nil).play(&all, streak+sent[:cut], sent[cut:]+streak+sent+get)
			return aside.ReplaceAllString(all.String(), "")
		}
		require.Equal(t, responses(false), responses(true))
	})
}

// BenchmarkExchange reports how many times faster the fast path serves small requests than net/http
// does, without a network.
func BenchmarkExchange(b *testing.B) {
	for name, request := range map[string]func(i int) string{
		"same heads": func(int) string { return post("/own", "message") },
		"new heads":  func(i int) string { return post("/own", strings.Repeat("m", 1+i%100)) },
		"mixed at worst": func(i int) string {
			if i%(fastpath.Streak+1) == 0 {
				return "PUT" + strings.TrimPrefix(post("/own", "value"), "POST")
			}
			return post("/own", "message")
		},
	} {
		b.Run(name, func(b *testing.B) {
			took := func(on bool) time.Duration {
				packets := make([]string, 200)
				for i := range packets {
					packets[i] = request(i)
				}
				g, began := newRig(on, func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					say(w, "queued")
				}), time.Now()
				g.play(io.Discard, packets...)
				return time.Since(began)
			}
			var peer, own time.Duration
			for b.Loop() {
				peer, own = peer+took(false), own+took(true)
			}
			b.ReportMetric(float64(peer)/float64(own), "times")
		})
	}
}
