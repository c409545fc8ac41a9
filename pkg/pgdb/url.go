package pgdb

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/pkg/config"
)

const urlVariable = "PG_URL"

// Supported values of sslmode. prefer and allow are not supported, because they let a man in the
// middle turn encryption off.
const (
	modeDisable    = "disable"
	modeRequire    = "require"
	modeVerifyCA   = "verify-ca"
	modeVerifyFull = "verify-full"
)

// URL parameters. urlParams lists all that are allowed.
const (
	paramHost        = "host"
	paramPort        = "port"
	paramUser        = "user"
	paramPassword    = "password"
	paramDatabase    = "dbname"
	paramMode        = "sslmode"
	paramRoots       = "sslrootcert"
	paramPassfile    = "passfile"
	paramCert        = "sslcert"
	paramApplication = "application_name"
	paramSession     = "target_session_attrs"
)

var urlParams = []string{
	paramHost, paramPort, paramUser, paramPassword, paramDatabase, paramMode, paramRoots, paramSession,
	paramCert, "sslkey", "sslpassword", "sslnegotiation", "channel_binding", "connect_timeout", paramPassfile, paramApplication,
}

// rootsSystem as sslrootcert trusts the authorities of the operating system.
const rootsSystem = "system"

// maxConnectTimeout leaves the caller time to try another host.
const maxConnectTimeout = time.Minute

// target is a parsed URL.
type target struct {
	conn  *pgx.ConnConfig
	mode  string // sslmode
	roots string // sslrootcert
}

// urlError omits the URL, which contains a password.
func urlError(allowed string) error {
	return &config.ValueError{Name: urlVariable, Value: "<hidden>", Allowed: allowed}
}

// parseURL checks that the URL has all required parts and no unsupported parameters, and then
// parses it with pgx.
func (c Config) parseURL() (target, error) {
	text := strings.TrimRight(strings.TrimSpace(c.URL.Reveal()), "?&")
	params, err := scanURL(text)
	if err != nil {
		return target{}, err
	}
	mode, modeErr := c.urlMode(params)
	session, sessionErr := urlSession(params)
	if err := errors.Join(urlServer(params), modeErr, sessionErr, c.urlCredentials(params, mode)); err != nil {
		return target{}, err
	}
	added := withNeutral(url.Values{paramMode: {mode}, paramSession: {session}}, params)
	separator := "?"
	if strings.Contains(afterCredentials(text), "?") {
		separator = "&"
	}
	conn, err := parseAlone(pgx.ParseConfig, text+separator+added)
	if err != nil {
		return target{}, urlError(urlReason(err))
	}
	if conn.ConnectTimeout < time.Second || conn.ConnectTimeout > maxConnectTimeout {
		return target{}, urlError("only a connect_timeout between 1 and 60 seconds")
	}
	if path := params[paramPassfile]; path != "" {
		if err := usePassfile(&conn.Config, path); err != nil {
			return target{}, err
		}
	}
	return target{conn: conn, mode: mode, roots: params[paramRoots]}, nil
}

// urlReason describes a parse error without the URL. pgx's own message includes the URL and may
// fail to mask the password.
func urlReason(err error) string {
	var parse *pgconn.ParseConfigError
	if errors.As(err, &parse) && parse.Unwrap() != nil {
		return fmt.Sprintf("only a URL that can be used (%s)", parse.Unwrap())
	}
	return "only a URL with one port, or one for each host, between 1 and 65535, and a channel_binding of disable, prefer or require,"
}

// afterCredentials returns the text after user and password, which end at the first @ before any
// slash.
func afterCredentials(text string) string {
	_, rest, _ := strings.Cut(text, "://")
	if i := strings.IndexAny(rest, "@/"); i >= 0 && rest[i] == '@' {
		return rest[i+1:]
	}
	return rest
}

// scanURL returns the parameters that a URL sets, including user, password, host and database.
func scanURL(text string) (map[string]string, error) {
	scheme, all, _ := strings.Cut(text, "://")
	if scheme != "postgres" && scheme != "postgresql" {
		return nil, urlError("only a URL that begins with postgres:// or postgresql://")
	}
	rest := afterCredentials(text)
	if strings.Contains(rest, "@") {
		return nil, urlError("only a URL whose user and password have @ as %40 and / as %2F")
	}
	user, password, _ := strings.Cut(strings.TrimSuffix(strings.TrimSuffix(all, rest), "@"), ":")
	rest, query, _ := strings.Cut(rest, "?")
	hosts, database, _ := strings.Cut(rest, "/")
	params := map[string]string{}
	for name, value := range map[string]string{paramUser: user, paramPassword: password, paramHost: hosts, paramDatabase: database} {
		if value != "" {
			params[name] = value
		}
	}
	return params, scanQuery(query, params)
}

// scanQuery adds the parameters of the query string to params.
func scanQuery(query string, params map[string]string) error {
	seen := map[string]bool{}
	if query == "" {
		return nil
	}
	for pair := range strings.SplitSeq(query, "&") {
		name, raw, _ := strings.Cut(pair, "=")
		value, err := url.PathUnescape(raw)
		switch {
		case !slices.Contains(urlParams, name):
			return urlError(fmt.Sprintf("no parameter %q: only %s", name, strings.Join(urlParams, ", ")))
		case seen[name]:
			return urlError(fmt.Sprintf("only one %s", name))
		case err != nil || value == "":
			return urlError(fmt.Sprintf("only a non-empty %s", name))
		}
		seen[name] = true
		params[name] = value
	}
	return nil
}

// urlServer requires host, user and database, for which the parser would otherwise use defaults.
func urlServer(params map[string]string) error {
	switch {
	case slices.Contains(urlHosts(params), ""):
		return urlError("only a URL that names a host (the folder of a socket as ?host=/folder)")
	case params[paramUser] == "" || params[paramDatabase] == "":
		return urlError("only a URL that names user and database, as in postgres://user:password@host:5432/database,")
	}
	return nil
}

// urlCredentials rejects the combinations in which a credential would be ignored.
func (c Config) urlCredentials(params map[string]string, mode string) error {
	switch {
	case params[paramPassfile] != "" && (params[paramPassword] != "" || c.PasswordFile != ""):
		return urlError("a passfile only without a password and without " + passwordFileVariable)
	case params[paramCert] != "" && c.SSLCertFile != "":
		return urlError("either sslcert or " + certVariable)
	case mode == modeDisable && c.SSLCertFile != "":
		return urlError("with " + certVariable + " only an sslmode of require, verify-ca or verify-full")
	}
	return nil
}

func urlHosts(params map[string]string) []string { return strings.Split(params[paramHost], ",") }

// urlMode returns the effective sslmode. The default is verify-full if a CA is configured, and
// disable otherwise.
func (c Config) urlMode(params map[string]string) (string, error) {
	mode, roots := params[paramMode], params[paramRoots]
	authority := roots != "" || c.hasRoots()
	switch {
	case roots != "" && c.hasRoots():
		return "", urlError("either sslrootcert or " + rootsVariable)
	case !slices.Contains([]string{"", modeDisable, modeRequire, modeVerifyCA, modeVerifyFull}, mode):
		return "", urlError("only an sslmode of disable, require, verify-ca or verify-full")
	case mode == modeDisable && authority:
		return "", urlError("no sslmode=disable with sslrootcert or " + rootsVariable)
	case roots == rootsSystem && mode != "" && mode != modeVerifyFull:
		return "", urlError("with sslrootcert=system only sslmode=verify-full")
	case mode == modeVerifyCA && !authority:
		return "", urlError("sslmode=verify-ca only with sslrootcert or " + rootsVariable)
	case mode == "" && authority:
		mode = modeVerifyFull
	case mode == "":
		mode = modeDisable
	case mode == modeRequire && authority:
		mode = modeVerifyCA // as in libpq
	}
	if mode != modeDisable && slices.ContainsFunc(urlHosts(params), isSocket) {
		return "", urlError("with the folder of a socket only sslmode=disable")
	}
	return mode, nil
}

// isSocket reports whether host is a Unix socket directory.
func isSocket(host string) bool {
	return strings.HasPrefix(host, "/") || strings.HasPrefix(strings.ToUpper(host), "%2F")
}

// urlSession returns the effective target_session_attrs. With several hosts the default is
// read-write, because only one of them accepts writes.
func urlSession(params map[string]string) (string, error) {
	switch session := params[paramSession]; session {
	case "any", "primary", "read-write":
		return session, nil
	case "":
		if len(urlHosts(params)) > 1 {
			return "read-write", nil
		}
		return "any", nil
	}
	return "", urlError("only a target_session_attrs of read-write, primary or any")
}

// Resolve fills in the individual fields from the URL, so that they can be logged. An invalid URL
// is left for Validate to report.
func (c *Config) Resolve() {
	_ = c.readURL()
	// Secrets are normally not trimmed, but a URL never ends in a carriage return.
	c.URL = config.Secret(config.TrimCR(c.URL.Reveal()))
	if c.URL == "" {
		return
	}
	t, err := c.parseURL()
	if err != nil {
		return
	}
	hosts := []string{t.conn.Host}
	for _, f := range t.conn.Fallbacks {
		hosts = append(hosts, f.Host)
	}
	c.Host, c.Port = strings.Join(hosts, ","), int(t.conn.Port)
	c.User, c.Password, c.Database = t.conn.User, config.Secret(t.conn.Password), t.conn.Database
	c.UseSSL = t.mode != modeDisable
	c.SSLVerify = c.UseSSL && t.mode != modeRequire
}

// Address returns the host:port list for use in messages.
func (c Config) Address() string {
	hosts := strings.Split(c.Host, ",")
	ports := make([]int, len(hosts))
	for i := range ports {
		ports[i] = c.Port
	}
	if c.URL != "" {
		if t, err := c.parseURL(); err == nil && len(t.conn.Fallbacks) == len(hosts)-1 {
			for i, f := range t.conn.Fallbacks {
				ports[i+1] = int(f.Port)
			}
		}
	}
	for i, host := range hosts {
		hosts[i] = net.JoinHostPort(host, strconv.Itoa(ports[i]))
	}
	return strings.Join(hosts, ",")
}
