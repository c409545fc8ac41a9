package e2e_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/certtest"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// tlsBroker is a broker with TLS and without tokens.
type tlsBroker struct {
	*harness.Installation
	url string
	ops *harness.Client
}

func startWithTLS(t *testing.T, sweepers int, env ...string) *tlsBroker {
	t.Helper()
	b := &tlsBroker{Installation: harness.StartSetup(t, harness.Setup{Brokers: 1, Ops: true, Sweepers: sweepers})}
	b.url, b.ops = b.RestartWithTLS(t, append(env, "JWT_ENABLED=false", "JWT_SECRET=", "JWT_TENANT_CLAIM=")...)
	return b
}

// gauge returns a metric without labels.
func (b *tlsBroker) gauge(t *testing.T, name string) int64 {
	t.Helper()
	match := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(b.ops.Get(t, "/metrics").Body)
	require.NotNil(t, match, name)
	value, err := strconv.ParseFloat(string(match[1]), 64)
	require.NoError(t, err)
	return int64(value)
}

// clientOverTLS returns a client that speaks only one version of HTTP.
func clientOverTLS(t *testing.T, major int, config *tls.Config) *http.Client {
	t.Helper()
	var protocols http.Protocols
	protocols.SetHTTP1(major == 1)
	protocols.SetHTTP2(major == 2)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, Protocols: &protocols}}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

// callOverTLS returns the status and the body of a response, or the error, as one text.
func callOverTLS(ctx context.Context, client *http.Client, method, url, body string) string {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	res, err := client.Do(req)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(res.StatusCode, " ", string(text))
}

// mountSecret points the files in dir at a certificate by swapping one link, as Kubernetes does.
func mountSecret(t *testing.T, dir string, cert *certtest.Cert) {
	t.Helper()
	require.NoError(t, os.Symlink(filepath.Dir(cert.CertFile), filepath.Join(dir, "..data_tmp")))
	require.NoError(t, os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
	for _, name := range []string{"tls.crt", "tls.key"} {
		if err := os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)); !os.IsExist(err) {
			require.NoError(t, err)
		}
	}
}

func TestTLSWithClientCertificatesAndRenewal(t *testing.T) {
	t.Parallel()
	const expiry = "queen_tls_certificate_expiry_timestamp_seconds"
	ca, nextCA, clients, dir := certtest.NewCA(t), certtest.NewCA(t), certtest.NewCA(t), t.TempDir()
	first, renewed, own := ca.IssueUntil(t, time.Now().Add(time.Hour), "127.0.0.1"), nextCA.Issue(t, "127.0.0.1", "queen.example"), clients.Issue(t)
	mountSecret(t, dir, first)
	b := startWithTLS(t, 1, "QUEEN_TLS_CERT="+dir+"/tls.crt", "QUEEN_TLS_KEY="+dir+"/tls.key", "QUEEN_TLS_CLIENT_CA="+clients.CertFile)
	require.Equal(t, first.Leaf.NotAfter.Unix(), b.gauge(t, expiry))
	require.NotRegexp(t, `^200 `, callOverTLS(t.Context(), clientOverTLS(t, 2, ca.Trust(nil)), http.MethodGet, b.url+"/health", ""))

	// Each protocol has one pop that gets a message after the renewal, and one that the stop ends.
	served, stopped := make(chan string, 2), make(chan string, 2)
	for _, major := range []int{1, 2} {
		client := clientOverTLS(t, major, ca.Trust(own))
		for queue, result := range map[string]chan string{fmt.Sprint("http", major): served, "idle": stopped} {
			go func() {
				result <- callOverTLS(t.Context(), client, http.MethodGet, b.url+harness.PopPath(queue, "wait=true&timeout=120000"), "")
			}()
		}
	}
	harness.Eventually(t, time.Minute, "four waiting pops", func() bool { return b.gauge(t, "http_server_active_requests") == 4 })
	mountSecret(t, dir, renewed)
	harness.Eventually(t, time.Minute, "the renewal", func() bool { return b.gauge(t, expiry) == renewed.Leaf.NotAfter.Unix() })
	require.Regexp(t, `^201 `, callOverTLS(t.Context(), clientOverTLS(t, 2, nextCA.Trust(own)), http.MethodPost, b.url+"/api/v1/push",
		`{"items":[{"queue":"http1","payload":"hello"},{"queue":"http2","payload":"hello"}]}`))
	for range 2 {
		require.Regexp(t, `^200 .*"data":"hello"`, <-served)
	}

	end := harness.Check(t, "", b.url, "--timeout", "60s", "--ca-cert", nextCA.CertFile, "--server-name", "queen.example",
		"--client-cert", own.CertFile, "--client-key", own.KeyFile)
	require.Zero(t, end.Code, end)
	require.Contains(t, harness.Check(t, "", b.URL).Stdout, "this port expects TLS")

	b.Terminate(t)
	for range 2 {
		require.Equal(t, "204 ", <-stopped)
	}
}

func TestBadTLSSettingsEndTheBoot(t *testing.T) {
	t.Parallel()
	db, ca := harness.Shared(t).DB, certtest.NewCA(t)
	own := ca.Issue(t, "127.0.0.1")
	for want, env := range map[string][]string{
		`QUEEN_TLS_KEY.*does not match`:   {"QUEEN_TLS_CERT=" + own.CertFile, "QUEEN_TLS_KEY=" + ca.KeyFile},
		`QUEEN_TLS_KEY.*not its contents`: {"QUEEN_TLS_CERT=" + own.CertFile, "QUEEN_TLS_KEY=" + string(own.KeyPEM)},
	} {
		end := harness.RunBroker(t, db, env)
		require.NotZero(t, end.Code, end)
		require.Regexp(t, want, end.Stdout+end.Stderr)
		require.NotContains(t, end.Stdout+end.Stderr, "PRIVATE KEY")
	}
}

// The limit is the term of the memory formula for a waiting pop under TLS.
func TestMemoryOfWaitingPopsOverTLS(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	const pops, limit = 5000, 96 << 10
	ca := certtest.NewCA(t)
	own := ca.Issue(t, "127.0.0.1")
	for name, c := range map[string]struct{ major, perClient int }{
		"HTTP 1": {1, 1}, "HTTP 2 with a connection each": {2, 1}, "HTTP 2 on one connection": {2, pops},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startWithTLS(t, 0, "QUEEN_TLS_CERT="+own.CertFile, "QUEEN_TLS_KEY="+own.KeyFile, "QUEEN_TLS_CLIENT_CA="+ca.CertFile)
			var waiting sync.WaitGroup
			defer waiting.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			idle := b.PeakMemory(t)
			var client *http.Client
			for i := range pops {
				if i%c.perClient == 0 {
					client = clientOverTLS(t, c.major, ca.Trust(own))
					require.Regexp(t, `^200 `, callOverTLS(ctx, client, http.MethodGet, b.url+"/status", ""))
				}
				client := client
				waiting.Go(func() {
					callOverTLS(ctx, client, http.MethodGet, b.url+harness.PopPath(fmt.Sprint("q", i%10), "wait=true&timeout=600000"), "")
				})
				if i%100 == 99 { // a burst of first attempts would be rejected as overload
					harness.Eventually(t, time.Minute, "the pops wait", func() bool { return b.gauge(t, "http_server_active_requests") == int64(i+1) })
				}
			}
			each := (b.PeakMemory(t) - idle) / pops
			t.Logf("%d KiB of resident memory for each of %d pops", each>>10, pops)
			require.LessOrEqual(t, each, int64(limit))
		})
	}
}
