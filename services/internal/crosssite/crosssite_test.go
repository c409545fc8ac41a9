package crosssite_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/crosssite"
)

// codeOf returns the code with which a guard rejects a request, or "". Each header is Name=value.
func codeOf(g *crosssite.Guard, host string, headers ...string) string {
	r := &http.Request{Host: host, Header: http.Header{}}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, "=")
		r.Header.Set(name, value)
	}
	if rejected, ok := errors.AsType[*crosssite.Error](g.Check(r)); ok {
		return rejected.Code
	}
	return ""
}

func TestWhichRequestsComeFromAnotherSite(t *testing.T) {
	t.Parallel()
	g := crosssite.New(crosssite.Config{Origins: "HTTPS://App.example:443/, http://localhost:3000"}, false)
	const browser = "User-Agent=Mozilla/5.0 (X11; Linux x86_64) Chrome/140.0"
	for _, headers := range [][]string{
		nil,
		{"User-Agent=node", "Sec-Fetch-Mode=cors"},
		{"User-Agent=Mozilla/5.0 (Windows NT 10.0; Microsoft Windows 10.0.19045; en-US) PowerShell/7.4.0"},
		{"User-Agent=Mozilla/5.0 (compatible; Monitor/2.0)"},
		{browser, "Sec-Fetch-Site=none"},
		{browser, "Sec-Fetch-Site=same-origin", "Origin=https://proxy.example"},
		{browser, "Origin=http://queen:6632"},
		{browser, "Referer=http://queen:6632/"},
		{browser, "Sec-Fetch-Site=cross-site", "Origin=https://app.example"},
		{browser, "Sec-Fetch-Site=same-site", "Referer=http://localhost:3000/page"},
	} {
		require.Empty(t, codeOf(g, "queen:6632", headers...), headers)
	}
	for _, headers := range [][]string{
		{browser},
		{"Sec-Fetch-Site=cross-site"},
		{"Sec-Fetch-Site=same-site", "Origin=https://queen:6632"},
		{"Origin=null"},
		{"Origin=http://queen:8080"},
		{"Origin=http://app.example"},
		{"Origin=https://app.example.other.example"},
		{"Origin=https://other.example", "Referer=http://queen:6632/"},
		{"Referer=http://other.example/queen:6632"},
	} {
		require.Equal(t, crosssite.CodeCrossSite, codeOf(g, "queen:6632", headers...), headers)
	}
	require.Empty(t, codeOf(g, "localhost:6632", browser), "a test tool")
	require.Equal(t, crosssite.CodeCrossSite, codeOf(g, "localhost:6632", browser, "Accept-Language=en"), "an old browser")
}

func TestWhichHostsAreServed(t *testing.T) {
	t.Parallel()
	onLoopback, listed := crosssite.New(crosssite.Config{}, true), crosssite.New(crosssite.Config{Hosts: "Queen.test,broker"}, false)
	for _, host := range []string{"", "localhost", "LOCALHOST.:6632", "sqs.localhost:9324", "127.0.0.1:6632", "[::1]:6632", "10.0.0.7", "host.docker.internal:6632"} {
		require.Empty(t, codeOf(onLoopback, host), host)
		require.Empty(t, codeOf(listed, host), host)
	}
	for _, host := range []string{"other.example:6632", "localhost.other.example", "127.0.0.1.other.example", "notlocalhost"} {
		require.Equal(t, crosssite.CodeHost, codeOf(onLoopback, host), host)
		require.Equal(t, crosssite.CodeHost, codeOf(listed, host), host)
		require.Empty(t, codeOf(crosssite.New(crosssite.Config{}, false), host), host)
	}
	require.Empty(t, codeOf(listed, "queen.test:6632"))
}

func TestEntriesThatCouldNeverMatchAreRejected(t *testing.T) {
	t.Parallel()
	require.NoError(t, crosssite.Config{Origins: "http://localhost:3000/,https://a.example", Hosts: "a.example, b_1,::1"}.Validate())
	for _, origin := range []string{"*", "null", "a.example", "https://*.example", "https://a.example/page"} {
		require.ErrorContains(t, crosssite.Config{Origins: origin}.Validate(), "QUEEN_ALLOWED_ORIGINS", origin)
	}
	for _, host := range []string{"*", "*.example", "a.example:6632", "http://a.example"} {
		require.ErrorContains(t, crosssite.Config{Hosts: host}.Validate(), "QUEEN_ALLOWED_HOSTS", host)
	}
}
