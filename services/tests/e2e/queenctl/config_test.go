package queenctl_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/certtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// unconfigured returns a copy without the variables for the server and the token.
func (c *ctl) unconfigured() *ctl { return c.with("QUEEN_SERVER=", "QUEEN_TOKEN=") }

func (c *ctl) configText(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.home, ".queen", "config.yaml"))
	require.NoError(t, err)
	return string(text)
}

func TestConfigManagesContexts(t *testing.T) {
	t.Parallel()
	c := shared(t).unconfigured()
	require.JSONEq(t, `{"current-context":"","contexts":[]}`, c.ok(t, "config", "view").stdout)
	c.run(t, "", "config", "current-context").exits(t, 1, "no context")

	c.ok(t, "config", "set-context", "a", "--server", c.URL, "--token", c.token, "--no-keychain", "--insecure")
	c.ok(t, "config", "set-context", "b", "--server", c.URL, "--token-ref", "env")
	c.ok(t, "config", "set-context", "a", "--insecure=false")
	require.Equal(t, "current-context: a\ncontexts:\n  - name: a\n    server: "+c.URL+"\n    token-ref: literal:"+c.token+
		"\n  - name: b\n    server: "+c.URL+"\n    token-ref: env\n", c.configText(t))
	info, err := os.Stat(filepath.Join(c.home, ".queen", "config.yaml"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	c.ok(t, "status")

	require.Equal(t, "literal:REDACTED\n", c.ok(t, "config", "view", "-o", "jsonpath=.contexts[0].token-ref").stdout)
	require.Equal(t, []string{"a", "true", c.URL, "literal:REDACTED", "b", "false", c.URL, "env"},
		strings.Fields(c.ok(t, "config", "get-contexts", "-o", "table", "--no-headers").stdout))
	require.Equal(t, []string{"a", "b", ":4"}, c.ok(t, "__complete", "status", "--context", "").lines())

	c.ok(t, "config", "use-context", "b")
	require.Equal(t, "b\n", c.ok(t, "config", "current-context").stdout)
	c.run(t, "", "status").exits(t, 3, "HTTP 401", "queenctl login")
	c.with("QUEEN_TOKEN="+c.token).ok(t, "status")

	c.ok(t, "config", "set-context", "a", "--token", "")
	c.ok(t, "config", "delete-context", "b")
	want := "current-context: \"\"\ncontexts:\n  - name: a\n    server: " + c.URL + "\n"
	require.Equal(t, want, c.configText(t))

	c.run(t, "", "config", "use-context", "b").exits(t, 1, `context "b" is not in`, "which has a")
	c.run(t, "", "config", "delete-context", "b").exits(t, 1, `context "b" is not in`)
	c.run(t, "", "config", "set-context", "").exits(t, 1, "empty")
	c.run(t, "", "config", "set-context", "a", "--server", "ftp://localhost").exits(t, 1, "http://host:port")
	c.run(t, "", "config", "set-context", "a", "--token-ref", "secret").exits(t, 1, "literal:TOKEN")
	c.run(t, "", "config", "set-context", "a", "--token-ref", "env", "--token", "x").exits(t, 1, "exclude")
	require.Equal(t, want, c.configText(t))
}

func TestAFlagBeatsAVariableWhichBeatsTheFile(t *testing.T) {
	t.Parallel()
	c, closed := shared(t).unconfigured(), closedServer(t)
	token := c.file(t, "token", c.token+"\r\n")
	c.file(t, ".queen/config.yaml", "current-context: good\ncontexts:\n"+
		"- {name: good, server: "+c.URL+", token-ref: file://"+token+"}\n"+
		"- {name: bad, server: "+c.URL+", token-ref: 'literal:wrong'}\n"+
		"- {name: lost, server: "+c.URL+", token-ref: file://"+token+".missing}\n")
	other := c.file(t, "other.yaml", "{current-context: o, contexts: [{name: o, server: "+c.URL+"}]}")
	c.ok(t, "status")

	for _, setting := range []struct {
		variable, flag, good string
		code                 int
	}{
		{"QUEEN_SERVER=" + closed, "--server", c.URL, 2},
		{"QUEEN_TOKEN=wrong", "--token", c.token, 3},
		{"QUEEN_CONTEXT=bad", "--context", "good", 3},
		{"QUEEN_CONFIG=" + other, "--config", ".queen/config.yaml", 3},
	} {
		c.with(setting.variable).run(t, "", "status").exits(t, setting.code)
		c.with(setting.variable).ok(t, "status", setting.flag, setting.good)
	}
	c.with("QUEEN_SERVER="+closed).run(t, "", "ping", "--context", "good").exits(t, 2, "QUEEN_SERVER overrides")
	c.run(t, "", "status", "--context", "lost").exits(t, 3, "token.missing")
	c.run(t, "", "status", "--context", "other").exits(t, 1, "good, bad, lost")
	c.run(t, "", "status", "--context", "").exits(t, 1, "--context is empty")
	c.ok(t, "status", "--server", closed+", "+c.URL+"/", "--token", c.token)
}

func TestTheTokenOfAContextGoesOnlyToItsServer(t *testing.T) {
	t.Parallel()
	c := shared(t).unconfigured()
	var tokens atomic.Int64
	other := c.proxy(t, "/api/", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
		if r.Header.Get("Authorization") != "" {
			tokens.Add(1)
		}
		broker.ServeHTTP(w, r)
	})
	c.ok(t, "config", "set-context", "prod", "--server", c.URL, "--token", c.token, "--no-keychain")
	c.ok(t, "config", "set-context", "local", "--token", c.token, "--no-keychain")

	const warning = `the token of context "prod" is not sent to `
	require.NotContains(t, c.run(t, "", "status", "--server", c.URL+"/").exits(t, 0).stderr, warning)
	c.run(t, "", "status", "--server", other).exits(t, 3, warning+other)
	c.run(t, "", "status", "--server", c.URL+","+other, "--context", "prod").exits(t, 3, warning)
	c.with("QUEEN_SERVER="+other).run(t, "", "status").exits(t, 3, warning+other)
	c.run(t, "", "status", "--context", "local", "--server", other).exits(t, 3, `context "local" is not sent to `+other)
	c.run(t, "", "config", "set-context", "prod", "--server", other).exits(t, 1, "give one for the new server")
	require.Zero(t, tokens.Load())

	require.NotContains(t, c.run(t, "", "status", "--server", other, "--token", c.token).exits(t, 0).stderr, warning)
	require.NotZero(t, tokens.Load())
	login := c.run(t, c.token, "login", "--server", other, "--no-keychain").exits(t, 0, "now has the server "+other)
	require.NotContains(t, login.stderr, warning)
}

func TestSettingsThatWouldHaveNoEffectAreRejected(t *testing.T) {
	t.Parallel()
	c := shared(t)
	c.run(t, "", "status", "--token", "").exits(t, 1, "--token is empty")
	c.run(t, "", "status", "--ca-cert", "").exits(t, 1, "--ca-cert is empty")
	c.run(t, "", "config", "set-context", "prod", "--server", "queen.example:6632", "--server-name", "queen").exits(t, 1, "begin it with https://")
}

func TestABrokenConfigurationIsNamed(t *testing.T) {
	t.Parallel()
	c := shared(t)
	for content, want := range map[string]string{
		"contexts: [":                       "line 1",
		"contexts:\n- name: a\n  sever: x":  "line 3: field sever",
		"contexts: [{name: a}, {name: a}]":  `two contexts are named "a"`,
		"contexts: [{insecure: true}]":      "context 1 has no name",
		"contexts: []\n---\ncontexts: []\n": "more than one",
	} {
		path := c.file(t, ".queen/config.yaml", content)
		c.run(t, "", "ping").exits(t, 1, path, want)
		c.run(t, "", "config", "set-context", "b").exits(t, 1, want)
		require.Equal(t, content, c.configText(t))
	}
	c.ok(t, "version")
}

func TestLoginAndLogout(t *testing.T) {
	t.Parallel()
	c := shared(t).unconfigured()
	login := []string{"login", "--no-keychain", "--server", c.URL}
	c.run(t, "", "logout").exits(t, 1, "no context")
	c.run(t, "\n", login...).exits(t, 1, "the token is empty")
	c.run(t, "wrong", login...).exits(t, 3, "HTTP 401")
	c.run(t, strings.Repeat(" ", 64<<10)+"x", login...).exits(t, 1, "larger than 64.0KiB")
	c.run(t, "", append(login, "--method", "password")...).exits(t, 1, "--method token")
	require.NoDirExists(t, filepath.Join(c.home, ".queen"))

	identity := c.run(t, c.token+strings.Repeat("\n", 64<<10-len(c.token)), login...).exits(t, 0).object(t)
	require.Equal(t, "default", identity["context"])
	require.Equal(t, []any{"admin"}, identity["roles"])
	c.ok(t, "status")

	require.Equal(t, "Context \"default\" has no token now.\n", c.ok(t, "logout", "-o", "table").stdout)
	require.NotContains(t, c.configText(t), c.token)
	c.run(t, "", "status").exits(t, 3)

	for keys, code := range map[string]int{"\x03": 130, c.token + "\r": 0} {
		p := c.terminal(t, login...)
		p.await(t, "Token: ")
		_, err := io.WriteString(p.keyboard, keys)
		require.NoError(t, err)
		require.NotContains(t, p.wait(t).exits(t, code).stdout, c.token)
	}
	c.ok(t, "status")
}

func TestWithoutAKeychainTheTokenGoesIntoTheFile(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only on Linux can a test hide the user's keychain")
	}
	c := shared(t).unconfigured()
	c.run(t, "", "login", "--server", c.URL, "--token", c.token).exits(t, 0, "as with --no-keychain")
	c.ok(t, "status")
	c.ok(t, "config", "set-context", "default", "--token-ref", "keychain://default")
	c.run(t, "", "status").exits(t, 3, "keychain")
}

func TestCertificates(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, Ops: true}).Broker
	c, ca := newCtl(t, b, harness.DefaultTenant), certtest.NewCA(t)
	server, own := ca.Issue(t, "queen.example"), ca.Issue(t, "operator")
	url, _ := b.RestartWithTLS(t, "QUEEN_TLS_CERT="+server.CertFile, "QUEEN_TLS_KEY="+server.KeyFile, "QUEEN_TLS_CLIENT_CA="+ca.CertFile)
	c = c.with("QUEEN_SERVER=" + url)
	presenting := c.with("QUEEN_CLIENT_CERT="+own.CertFile, "QUEEN_CLIENT_KEY="+own.KeyFile)

	presenting.run(t, "", "ping", "--server-name", "queen.example").exits(t, 2, "--ca-cert")
	presenting.run(t, "", "ping", "--ca-cert", ca.CertFile).exits(t, 2, "certificate")
	presenting.ok(t, "status", "--insecure")
	c.run(t, "", "ping", "--insecure").exits(t, 2)
	c.run(t, "", "ping", "--client-cert", own.CertFile).exits(t, 1, "together")
	c.run(t, "", "ping", "--ca-cert", own.KeyFile).exits(t, 1, "no PEM certificate")

	c.file(t, "ca.crt", string(ca.CertPEM))
	c.ok(t, "config", "set-context", "tls", "--ca-cert", "ca.crt", "--server-name", "queen.example",
		"--client-cert", own.CertFile, "--client-key", own.KeyFile)
	require.Contains(t, c.configText(t), "/ca.crt")
	c.ok(t, "status")
	c.ok(t, "status", "--trace")
}
