package check

import (
	"bytes"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/certtest"
)

func TestTLSSettingsAndTheirAdvice(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA(t)
	own, client := ca.Issue(t, "*.queen.example"), ca.Issue(t)
	s := httptest.NewUnstartedServer(&broken{})
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	// Under TLS 1.3 a rejected client may see the closed connection before the alert.
	s.TLS = &tls.Config{
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own.Certificate},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Trust(nil).RootCAs,
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	_, port, err := net.SplitHostPort(s.Listener.Addr().String())
	require.NoError(t, err)
	plain := httptest.NewServer(&broken{})
	t.Cleanup(plain.Close)

	const reached = "version 9.9"
	type env = map[string]string
	for name, c := range map[string]struct {
		args []string
		env  env
		want string
	}{
		"flags": {args: []string{
			s.URL, "--ca-cert", ca.CertFile, "--server-name", "a.queen.example", "--client-cert", client.CertFile, "--client-key", client.KeyFile,
		}, want: reached},
		"variables": {env: env{
			"QUEEN_URL": s.URL, "QUEEN_CA_CERT": ca.CertFile, "QUEEN_SERVER_NAME": "a.queen.example",
			"QUEEN_CLIENT_CERT": client.CertFile, "QUEEN_CLIENT_KEY": client.KeyFile,
		}, want: reached},
		"the broker's environment": {env: env{
			"PORT": port, "QUEEN_TLS_CERT": own.CertFile, "QUEEN_CLIENT_CERT": client.CertFile, "QUEEN_CLIENT_KEY": client.KeyFile,
		}, want: reached},
		"another broker's environment":  {env: env{"PORT": port, "QUEEN_TLS_CERT": ca.Issue(t, "a.queen.example").CertFile}, want: "unknown authority"},
		"a URL beside that environment": {args: []string{plain.URL}, env: env{"QUEEN_TLS_CERT": own.CertFile}, want: reached},
		"no CA":                         {args: []string{s.URL, "--server-name", "a.queen.example"}, want: "name the CA with --ca-cert"},
		"no server name":                {args: []string{s.URL, "--ca-cert", ca.CertFile}, want: "with --server-name"},
		"no client certificate":         {env: env{"PORT": port, "QUEEN_TLS_CERT": own.CertFile}, want: "with --client-cert and --client-key"},
		"HTTP to a TLS port":            {args: []string{"http://" + s.Listener.Addr().String()}, want: "this port expects TLS"},
		"TLS to an HTTP port":           {args: []string{"https://" + plain.Listener.Addr().String()}, want: "this port has no TLS"},
		"a CA without TLS":              {args: []string{plain.URL, "--ca-cert", ca.CertFile}, want: "the URL must begin with https://"},
		"a key as the CA":               {args: []string{s.URL, "--ca-cert", ca.KeyFile}, want: "has no PEM certificate"},
		"half a pair":                   {args: []string{s.URL, "--client-key", client.KeyFile}, want: "must be set together"},
		"a mismatched pair":             {args: []string{s.URL, "--client-cert", client.CertFile, "--client-key", own.KeyFile}, want: "does not match"},
		"contents for a path": {
			args: []string{s.URL, "--client-cert", client.CertFile}, env: env{"QUEEN_CLIENT_KEY": string(client.KeyPEM)}, want: "not as their contents",
		},
	} {
		var out bytes.Buffer
		Command(c.args, func(name string) string { return c.env[name] }, &out, &out)
		require.Contains(t, out.String(), c.want, name)
		require.NotContains(t, out.String(), "PRIVATE KEY", name)
	}
}
