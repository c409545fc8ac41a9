package check

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/internal/cli"
	"github.com/queenmq/queen/services/internal/config"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

const (
	defaultTimeout = 30 * time.Second
	minTimeout     = 100 * time.Millisecond
	maxTimeout     = time.Hour
	defaultPort    = "6632"
	tokenVariable  = "QUEEN_TOKEN"
)

const usage = `usage: broker check [flags] [URL]

Tests a running installation: health, configure, push, pop, ack, a timer, a key,
delete. It uses its own queue and leaves nothing behind. The URL is that of a
broker or a load balancer. It defaults to QUEEN_URL, and then to
localhost:$PORT (6632), with https if QUEEN_TLS_CERT is set.

  --timeout 30s        timeout of each step, including the wait for the timer
  --json               report in JSON
  --token TOKEN        bearer token, if one is required; defaults to QUEEN_TOKEN
  --tenant UUID        tenant to name in the header x-queen-tenant
  --ca-cert FILE       PEM file of the CAs to trust; defaults to QUEEN_CA_CERT
  --client-cert FILE   PEM client certificate; defaults to QUEEN_CLIENT_CERT
  --client-key FILE    its private key; defaults to QUEEN_CLIENT_KEY
  --server-name NAME   name to expect in the broker's certificate, if it is not
                       the URL's host; defaults to QUEEN_SERVER_NAME
  --help, -h           print this text
  --version            print the version

If the default tenant lives in another cell, its steps are skipped, and the
broker's findings are checked instead.

Exit code: 0 no step failed, 1 a step failed, 2 wrong arguments.
`

// Options configures a check.
type Options struct {
	URL     string        // of a broker, without a trailing slash
	Timeout time.Duration // of one step
	Token   string        // bearer; may be empty
	Tenant  string        // for the header; may be empty
	TLS     *tls.Config   // nil for the defaults
	JSON    bool          // report in JSON instead of text
}

// Command runs `broker check` with the arguments after "check". getenv reads the environment.
func Command(args []string, getenv func(string) string, stdout, stderr io.Writer) int {
	if cli.HelpOrVersion(args, usage, stdout) {
		return exitOK
	}
	// An HTTP header cannot contain a carriage return, so it is trimmed from the token too.
	trimmed := func(name string) string { return config.TrimCR(getenv(name)) }
	if trimmed(tokenVariable) != getenv(tokenVariable) {
		fmt.Fprintf(stderr, "broker check: warning: %s ends in a carriage return (CR), which is not sent\n", tokenVariable)
	}
	o, err := parse(args, trimmed)
	if err != nil {
		return wrongUse(stderr, err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	var progress reporter = &textReporter{out: stdout}
	if o.JSON {
		progress = &jsonReporter{out: stdout}
	}
	switch passed, err := Run(ctx, o, progress); {
	case err != nil:
		return wrongUse(stderr, err)
	case !passed:
		return exitFailed
	}
	return exitOK
}

func wrongUse(stderr io.Writer, err error) int {
	fmt.Fprintf(stderr, "broker check: %v\n\n%s", err, usage)
	return exitUsage
}

// parse reads the arguments. Flags may come before or after the URL.
func parse(args []string, getenv func(string) string) (Options, error) {
	var o Options
	flags := flag.NewFlagSet("check", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.DurationVar(&o.Timeout, "timeout", defaultTimeout, "")
	flags.StringVar(&o.Token, "token", getenv(tokenVariable), "")
	flags.Func("tenant", "", func(text string) error {
		id, err := uuid.Parse(text)
		o.Tenant = id.String()
		return err
	})
	flags.BoolVar(&o.JSON, "json", false, "")
	secure := tlsFlags(flags, getenv)
	var rest []string
	for {
		if err := flags.Parse(args); err != nil {
			return o, err
		}
		if flags.NArg() == 0 {
			break
		}
		rest, args = append(rest, flags.Arg(0)), flags.Args()[1:]
	}
	if len(rest) > 1 {
		return o, fmt.Errorf("one URL is allowed, not %d", len(rest))
	}
	if o.Timeout < minTimeout || o.Timeout > maxTimeout {
		return o, fmt.Errorf("--timeout %s: a time between %s and %s is allowed", o.Timeout, minTimeout, maxTimeout)
	}
	if strings.ContainsAny(o.Token, "\r\n\x00") {
		return o, errors.New("the token must be one line")
	}
	target := getenv("QUEEN_URL")
	if len(rest) == 1 {
		target = rest[0]
	}
	if target == "" {
		target, secure.brokerCert = localURL(getenv), getenv(brokerCertVariable)
	}
	var err error
	if o.URL, err = baseURL(target); err != nil {
		return o, err
	}
	o.TLS, err = secure.config(o.URL)
	return o, err
}

// localURL returns the URL of a broker that runs on this machine with the same environment.
func localURL(getenv func(string) string) string {
	scheme := "http"
	if getenv(brokerCertVariable) != "" {
		scheme = "https"
	}
	return scheme + "://localhost:" + cmp.Or(getenv("PORT"), defaultPort)
}

// baseURL checks a URL and removes its trailing slashes.
func baseURL(text string) (string, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return "", errors.New("the URL cannot be read")
	case u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
		return "", fmt.Errorf("%q must begin with http:// or https:// and name a host", u.Redacted())
	case u.RawQuery != "" || u.Fragment != "":
		return "", errors.New("the URL must not have a query or a fragment")
	}
	return strings.TrimRight(u.String(), "/"), nil
}

// errOtherCell skips the steps that write. It is the normal state of a cell that a split has created.
var errOtherCell = errors.New("the default tenant lives in another cell")

// ownTenant returns the tenant as which the broker serves the check.
func (c *check) ownTenant(ctx context.Context) (string, error) {
	var me struct{ Tenant string }
	err := c.read(ctx, func(ctx context.Context) error { return c.sdk.Do(ctx, client.Request{Path: "/auth/me"}, &me) })
	return me.Tenant, err
}

// chooseTenant fails if the broker does not apply --tenant. Without that flag, it names the default tenant to a
// broker that needs the header. The later steps report any other rejection.
func (c *check) chooseTenant(ctx context.Context) error {
	own, err := c.ownTenant(ctx)
	if c.options.Tenant != "" {
		if err == nil && own != c.options.Tenant {
			return errors.New("--tenant needs a broker with QUEEN_TENANCY_HEADER; otherwise pass a token of the tenant with --token")
		}
		return err
	}
	if err == nil || c.last.response == nil || c.last.response.StatusCode != http.StatusBadRequest {
		return nil
	}
	c.options.Tenant = client.DefaultTenant
	c.sdk, err = newClient(c.options, c.last)
	return err
}

// inOtherCell reports whether the check runs as the default tenant, and a split has left that in another cell.
func (c *check) inOtherCell(ctx context.Context) bool {
	if own, err := c.ownTenant(ctx); err != nil || own != client.DefaultTenant {
		return false
	}
	tenant, err := c.sdk.Tenant(ctx, client.DefaultTenant)
	return err == nil && tenant.Cause == client.CauseOtherCell
}

// findings checks what can be known without a tenant to write for.
func (c *check) findings(ctx context.Context) (string, error) {
	var report client.FindingsReport
	err := c.read(ctx, func(ctx context.Context) (err error) {
		report, err = c.sdk.Findings(ctx, client.FindingsOptions{Fresh: true})
		return err
	})
	if err != nil || len(report.Findings) == 0 {
		return "the broker reports no problem", err
	}
	worst := report.Findings[0]
	if worst.Severity == "error" {
		return "", fmt.Errorf("%s %s", shorten(worst.Problem), shorten(worst.Advice))
	}
	return "only warnings, such as: " + shorten(worst.Problem), nil
}
