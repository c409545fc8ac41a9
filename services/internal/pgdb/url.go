package pgdb

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/internal/config"
)

const urlVariable = "PG_URL"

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
	paramKey         = "sslkey"
	paramKeyPassword = "sslpassword"
	paramNegotiation = "sslnegotiation"
	paramBinding     = "channel_binding"
	paramRequireAuth = "require_auth"
	paramApplication = "application_name"
	paramSession     = "target_session_attrs"
)

var urlParams = []string{
	paramHost, paramPort, paramUser, paramPassword, paramDatabase, paramMode, paramRoots, paramSession,
	paramCert, paramKey, paramKeyPassword, paramNegotiation, paramBinding, paramRequireAuth, "connect_timeout", paramPassfile, paramApplication,
}

// maxConnectTimeout leaves the caller time to try another host.
const maxConnectTimeout = time.Minute

// target is a parsed URL.
type target struct {
	*pgxpool.Config
	mode  string // sslmode
	roots string // sslrootcert
}

// urlError omits the URL, which contains a password.
func urlError(allowed string) error {
	return &config.ValueError{Name: urlVariable, Value: "<hidden>", Allowed: allowed}
}

// urlError is for a problem that the individual fields or libpq's variables may have caused too.
func (c Config) urlError(allowed string) error {
	if c.URL != "" && c.Libpq == (Libpq{}) {
		return urlError(allowed)
	}
	return fmt.Errorf("the settings of TLS in PG_URL, PG_USE_SSL, PG_SSL_* and PGSSL*: %s is allowed", allowed)
}

// connectionURL returns URL, or else the individual fields as a URL.
func (c Config) connectionURL() string {
	if c.URL != "" {
		return strings.TrimRight(strings.TrimSpace(c.URL.Reveal()), "?&")
	}
	return "postgres:///?" + encodeParams(map[string]string{
		paramHost: c.Host, paramPort: strconv.Itoa(c.Port), paramUser: c.User, paramDatabase: c.Database,
	}, nonEmpty(paramPassword, c.Password.Reveal()), nonEmpty(paramMode, c.fieldsMode()))
}

func nonEmpty(name, value string) map[string]string {
	if value == "" {
		return nil
	}
	return map[string]string{name: value}
}

// encodeParams returns the query of a URL, in which a later map wins. As in libpq, a plus is no space there.
func encodeParams(all ...map[string]string) string {
	query := url.Values{}
	for _, params := range all {
		for name, value := range params {
			query.Set(name, value)
		}
	}
	return strings.ReplaceAll(query.Encode(), "+", "%20")
}

// parseURL checks that the URL has all required parts and no unsupported parameters, and then
// parses it with pgx.
func (c Config) parseURL() (target, error) {
	text := c.connectionURL()
	params, err := scanURL(text)
	if err != nil {
		return target{}, err
	}
	variables := c.Libpq.paramsBeside(params)
	defaults := neutralBeside(params)
	maps.Copy(params, variables)
	mode, modeErr := c.sslMode(params)
	session, sessionErr := urlSession(params)
	if err := errors.Join(urlServer(params), modeErr, sessionErr, c.urlCredentials(params)); err != nil {
		return target{}, err
	}
	added := encodeParams(defaults, variables, map[string]string{paramMode: mode, paramSession: session})
	separator := "?"
	if strings.Contains(afterCredentials(text), "?") {
		separator = "&"
	}
	pool, err := parseAlone(text + separator + added)
	if err != nil {
		return target{}, c.urlError(urlReason(err))
	}
	conn := pool.ConnConfig
	if conn.ConnectTimeout < time.Second || conn.ConnectTimeout > maxConnectTimeout {
		return target{}, urlError("only a connect_timeout between 1 and 60 seconds")
	}
	if path := params[paramPassfile]; path != "" {
		if err := usePassfile(&conn.Config, path); err != nil {
			return target{}, err
		}
	}
	return target{Config: pool, mode: mode, roots: params[paramRoots]}, nil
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
func (c Config) urlCredentials(params map[string]string) error {
	switch {
	case params[paramPassfile] != "" && (params[paramPassword] != "" || c.PasswordFile != ""):
		return urlError("a passfile only without a password and without " + passwordFileVariable)
	case params[paramCert] != "" && c.SSLCertFile != "":
		return c.urlError("either sslcert or " + certVariable)
	}
	return nil
}

func urlHosts(params map[string]string) []string { return strings.Split(params[paramHost], ",") }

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
// is left for Validate to report. Without a URL, saying how to verify certificates switches TLS on.
func (c *Config) Resolve() {
	_ = c.readURL()
	// Secrets are normally not trimmed, but a URL never ends in a carriage return.
	c.URL = config.Secret(config.TrimCR(c.URL.Reveal()))
	if c.URL == "" {
		c.NoSSL = config.Given("PG_USE_SSL") && !c.UseSSL
		c.UseSSL = c.UseSSL || !c.NoSSL && config.Given(variableVerify)
		return
	}
	t, err := c.parseURL()
	if err != nil {
		return
	}
	var hosts []string
	for _, h := range hostsOf(&t.ConnConfig.Config) {
		hosts = append(hosts, h.Host)
	}
	c.Host, c.Port = strings.Join(hosts, ","), int(t.ConnConfig.Port)
	c.User, c.Password, c.Database = t.ConnConfig.User, config.Secret(t.ConnConfig.Password), t.ConnConfig.Database
	c.UseSSL = t.mode != modeDisable
	c.SSLVerify = c.UseSSL && t.mode != modeRequire
}

// Address returns the host:port list for use in messages.
func (c Config) Address() string {
	t, err := c.parseURL()
	if err != nil { // a file has changed since the start
		return net.JoinHostPort(c.Host, strconv.Itoa(c.Port))
	}
	var hosts []string
	for _, h := range hostsOf(&t.ConnConfig.Config) {
		hosts = append(hosts, net.JoinHostPort(h.Host, strconv.Itoa(int(h.Port))))
	}
	return strings.Join(hosts, ",")
}
