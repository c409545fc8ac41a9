package webhooks

import (
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/testing/certtest"
)

// tunnelling returns the handler of a proxy that requires a password, and reports the targets of its tunnels.
func tunnelling(t *testing.T, targets chan<- string) http.HandlerFunc {
	t.Helper()
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("queen:p@ss")) {
			http.Error(w, "private", http.StatusProxyAuthRequired)
			return
		}
		targets <- r.RequestURI
		to, err := new(net.Dialer).DialContext(r.Context(), "tcp", r.RequestURI)
		if !assert.NoError(t, err) {
			return
		}
		defer to.Close()
		from, _, _ := http.NewResponseController(w).Hijack()
		defer from.Close()
		_, _ = io.WriteString(from, "HTTP/1.1 200 Connection established\r\n\r\n")
		go func() { _, _ = io.Copy(from, to) }()
		_, _ = io.Copy(to, from)
	}
}

func TestProxyGetsOnlyAddressesThatTheRuleAllows(t *testing.T) {
	t.Parallel()
	ca, targets := certtest.NewCA(t), make(chan string, 1)
	check := func(_ http.ResponseWriter, r *http.Request) {
		assert.Contains(t, r.Host, "localhost:")
		assert.Empty(t, r.Header.Get("Proxy-Authorization"))
	}
	for _, proxy := range []string{serveHandler(t, tunnelling(t, targets)), serveTLS(t, ca.Issue(t, "127.0.0.1"), nil, tunnelling(t, targets))} {
		for _, origin := range []string{serveHandler(t, check), serveTLS(t, ca.Issue(t, "localhost"), nil, check)} {
			send := func(allow, user string) result {
				s := senderWith(t, config.Webhooks{Allow: allow, CACert: ca.CertFile, Proxy: strings.Replace(proxy, "//", "//"+user, 1)})
				return s.send(t.Context(), endpointAt(t, strings.Replace(origin, "127.0.0.1", "localhost", 1)), smallDelivery)
			}
			require.Empty(t, send("127.0.0.1", "queen:p%40ss@").failure)
			require.True(t, strings.HasSuffix(origin, "//"+<-targets))
			require.Equal(t, outcomeBlocked, send("127.0.0.2", "queen:p%40ss@").outcome)
			require.Equal(t, "proxy: CONNECT was refused with HTTP 407 Proxy Authentication Required", send("127.0.0.1", "").failure)
			require.Empty(t, targets)
		}
	}
}

func TestFailingProxyIsNamedAndNotBypassed(t *testing.T) {
	t.Parallel()
	endpoint, silent := silentListener(t), silentListener(t)
	e := endpointAt(t, "http://"+endpoint.Addr().String())
	send := func(proxy string) result {
		return senderWith(t, config.Webhooks{Allow: "127.0.0.1", Proxy: proxy}).send(t.Context(), e, smallDelivery)
	}
	require.Equal(t, "proxy: the connection failed: connection refused", send(freeport.Address(freeport.For(t))).failure)
	e.TimeoutMs = 50
	require.Equal(t, outcomeTimeout, send(silent.Addr().String()).outcome)
	requireNoConnection(t, endpoint)
}
