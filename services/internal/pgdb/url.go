package pgdb

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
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
	paramTimeout     = "connect_timeout"
	paramSession     = "target_session_attrs"
)

var urlParams = []string{
	paramHost, paramPort, paramUser, paramPassword, paramDatabase, paramMode, paramRoots, paramSession,
	paramCert, paramKey, paramKeyPassword, paramNegotiation, paramBinding, paramRequireAuth, paramTimeout, paramPassfile, paramApplication,
}

// urlWords has the values of the parameters that take only some words.
var urlWords = map[string][]string{
	paramMode:        modes,
	paramSession:     {"read-write", "primary", "any"},
	paramNegotiation: {"postgres", "direct"},
	paramBinding:     {"disable", "prefer", "require"},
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

// settings are the parameters of a connection, under libpq's names.
type settings struct {
	// authority has the hosts and ports of a URL, which only pgx takes apart.
	authority string
	params    map[string]string
}

func (s settings) hosts() []string {
	return strings.Split(cmp.Or(s.params[paramHost], s.authority), ",")
}

// url returns the settings as a URL. As in libpq, a plus is no space there.
func (s settings) url() string {
	// Without the empty values, pgx would look for passwords and certificates in the home directory.
	query := url.Values{
		paramRoots: {""}, paramPassfile: {""}, paramCert: {""}, paramKey: {""},
		paramTimeout: {strconv.Itoa(int(connectTimeout.Seconds()))},
	}
	for name, value := range s.params {
		if value != "" {
			query.Set(name, value)
		}
	}
	return "postgres://" + s.authority + "/?" + strings.ReplaceAll(query.Encode(), "+", "%20")
}

// settings returns those of URL, or else the individual fields.
func (c Config) settings() (settings, error) {
	if c.URL != "" {
		return scanURL(strings.TrimSpace(c.URL.Reveal()))
	}
	return settings{params: map[string]string{
		paramHost: c.Host, paramPort: strconv.Itoa(c.Port), paramUser: c.User, paramPassword: c.Password.Reveal(),
		paramDatabase: c.Database, paramMode: c.fieldsMode(),
	}}, nil
}

// parseURL completes the settings with libpq's variables and our defaults, and gives them to pgx.
func (c Config) parseURL() (target, error) {
	s, err := c.settings()
	if err != nil {
		return target{}, err
	}
	c.Libpq.complete(s)
	if err := c.checkSettings(s); err != nil {
		return target{}, err
	}
	if s.params[paramMode], err = c.sslMode(s); err != nil {
		return target{}, err
	}
	if len(s.hosts()) > 1 { // only one of them accepts writes
		s.params[paramSession] = cmp.Or(s.params[paramSession], "read-write")
	}
	pool, err := parseAlone(s.url())
	if err != nil {
		return target{}, c.urlError(urlReason(err))
	}
	conn := pool.ConnConfig
	if conn.ConnectTimeout < time.Second || conn.ConnectTimeout > maxConnectTimeout {
		return target{}, urlError("only a connect_timeout between 1 and 60 seconds")
	}
	if path := s.params[paramPassfile]; path != "" {
		if err := usePassfile(&conn.Config, path); err != nil {
			return target{}, err
		}
	}
	return target{Config: pool, mode: s.params[paramMode], roots: s.params[paramRoots]}, nil
}

// environmentMu protects libpq's environment variables while they are unset, so that one call does
// not restore them while another is parsing.
var environmentMu sync.Mutex

// parseAlone calls the parser of pgx with libpq's variables unset. It always reads the
// environment and fails on invalid values there, and a connection string cannot override PGSERVICE.
func parseAlone(text string) (*pgxpool.Config, error) {
	environmentMu.Lock()
	defer environmentMu.Unlock()
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "PG") && !strings.HasPrefix(name, "PG_") {
			// Neither call can fail for an entry that came from the environment.
			_ = os.Unsetenv(name)
			defer func() { _ = os.Setenv(name, value) }()
		}
	}
	return pgxpool.ParseConfig(text)
}

// urlReason describes a parse error without the URL. pgx's own message includes the URL and may
// fail to mask the password.
func urlReason(err error) string {
	var parse *pgconn.ParseConfigError
	if errors.As(err, &parse) && parse.Unwrap() != nil {
		return fmt.Sprintf("only a URL that can be used (%s)", parse.Unwrap())
	}
	return "only a URL with one port, or one for each host, between 1 and 65535,"
}

// scanURL returns the settings of a URL. pgx does not tell which of them were given, and net/url rejects
// what libpq allows, such as a socket's folder as a host and a # in a password.
func scanURL(text string) (settings, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	if scheme != "postgres" && scheme != "postgresql" {
		return settings{}, urlError("only a URL that begins with postgres:// or postgresql://")
	}
	var credentials string
	if i := strings.IndexAny(rest, "@/"); i >= 0 && rest[i] == '@' {
		credentials, rest = rest[:i], rest[i+1:]
	}
	// The rest of such a password would be taken for a host or a parameter, which errors show.
	if strings.Contains(rest, "@") {
		return settings{}, urlError("only a URL whose user and password have @ as %40 and / as %2F")
	}
	user, password, _ := strings.Cut(credentials, ":")
	rest, query, _ := strings.Cut(rest, "?")
	authority, database, _ := strings.Cut(rest, "/")
	params := map[string]string{paramUser: user, paramPassword: password, paramDatabase: database}
	if err := scanQuery(query, params); err != nil {
		return settings{}, err
	}
	for name, escaped := range params {
		var err error
		if params[name], err = url.PathUnescape(escaped); err != nil {
			return settings{}, urlError("only a " + name + " that has % as %25")
		}
	}
	return settings{authority, params}, nil
}

// scanQuery adds the parameters of the query string to params.
func scanQuery(query string, params map[string]string) error {
	seen := map[string]bool{}
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		name, value, _ := strings.Cut(pair, "=")
		switch {
		case !slices.Contains(urlParams, name):
			return urlError(fmt.Sprintf("no parameter %q: only %s", name, strings.Join(urlParams, ", ")))
		case seen[name]:
			return urlError("only one " + name)
		case value == "":
			return urlError("only a non-empty " + name)
		}
		seen[name], params[name] = true, value
	}
	return nil
}

// checkSettings rejects settings for which pgx would use a default, or that it would ignore.
func (c Config) checkSettings(s settings) error {
	for name, words := range urlWords {
		if value := s.params[name]; value != "" && !slices.Contains(words, value) {
			return c.urlError(fmt.Sprintf("as %s only %s", name, strings.Join(words, " or ")))
		}
	}
	switch {
	case slices.Contains(s.hosts(), ""):
		return urlError("only a URL that names a host (the folder of a socket as ?host=/folder)")
	case s.params[paramUser] == "" || s.params[paramDatabase] == "":
		return urlError("only a URL that names user and database, as in postgres://user:password@host:5432/database,")
	case s.params[paramPassfile] != "" && (s.params[paramPassword] != "" || c.PasswordFile != ""):
		return urlError("a passfile only without a password and without " + passwordFileVariable)
	case s.params[paramCert] != "" && c.SSLCertFile != "":
		return c.urlError("either sslcert or " + certVariable)
	}
	return nil
}

// isSocket reports whether host is a Unix socket directory.
func isSocket(host string) bool {
	return strings.HasPrefix(host, "/") || strings.HasPrefix(strings.ToUpper(host), "%2F")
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
