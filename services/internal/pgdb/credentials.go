package pgdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgpassfile"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/internal/config"
)

const (
	urlFileVariable      = "PG_URL_FILE"
	passwordFileVariable = "PG_PASSWORD_FILE"
)

// errCredentials means that a file with a password, a key or certificates has become unusable.
var errCredentials = errors.New("read the credentials")

// loadCredentials gives cfg the password and the certificates that the files hold now. It runs for
// every connection, so that they can be replaced while the process runs.
func (c Config) loadCredentials(cfg *pgconn.Config) error {
	if !c.readsFiles() {
		return nil
	}
	var pc *pgxpool.Config
	err := c.readURL()
	if err == nil {
		pc, err = c.poolConfig()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errCredentials, err)
	}
	now := pc.ConnConfig
	// The driver keeps a part of the TLS settings in private fields, so the configuration is replaced
	// as a whole, apart from what an Option may have set.
	now.DialFunc, now.LookupFunc, now.AfterConnect, now.RuntimeParams = cfg.DialFunc, cfg.LookupFunc, cfg.AfterConnect, cfg.RuntimeParams
	*cfg = now.Config
	return nil
}

// readsFiles leaves out sslcert and sslkey, which the driver itself reads for each connection.
func (c Config) readsFiles() bool {
	url := c.URL.Reveal()
	return cmp.Or(c.URLFile, c.PasswordFile, c.SSLRootCertFile, c.SSLCertFile, c.Libpq.RootCert) != "" ||
		strings.Contains(url, paramPassfile+"=") || strings.Contains(url, paramRoots+"=")
}

// readURL sets URL from URLFile, if there is one.
func (c *Config) readURL() error {
	if c.URLFile == "" {
		return nil
	}
	text, err := readText(urlFileVariable, c.URLFile)
	if c.URL = config.Secret(strings.TrimSpace(text)); err == nil && c.URL == "" {
		err = &config.ValueError{Name: urlFileVariable, Value: c.URLFile, Allowed: "only a file with a connection URL"}
	}
	return err
}

// readText returns the content of the file that a variable names, without a byte order mark.
func readText(variable, path string) (string, error) {
	content, err := os.ReadFile(path) //nolint:gosec // the operator chooses the file
	if err != nil {
		if !strings.HasPrefix(path, "/") { // it may be the secret itself
			path = "<hidden>"
		}
		return "", &config.ValueError{Name: variable, Value: path, Allowed: fmt.Sprintf("only the path of a readable file (%s)", errors.Unwrap(err))}
	}
	return strings.TrimPrefix(string(content), "\uFEFF"), nil
}

// filePassword returns the password in PasswordFile, or "" if there is no such setting.
func (c Config) filePassword() (string, error) {
	if c.PasswordFile == "" {
		return "", nil
	}
	text, err := readText(passwordFileVariable, c.PasswordFile)
	if text = strings.TrimRight(text, "\r\n"); err == nil && (text == "" || strings.ContainsAny(text, "\n\x00")) {
		err = &config.ValueError{Name: passwordFileVariable, Value: c.PasswordFile, Allowed: "only a file with the password on one line, in UTF-8,"}
	}
	return text, err
}

// usePassfile makes cfg take each host's password from a file in the format of libpq. The driver would
// send that of the first host to all, and ignore a file that it cannot read.
func usePassfile(cfg *pgconn.Config, path string) error {
	text, err := readText(urlVariable+" "+paramPassfile, path)
	if err != nil {
		return err
	}
	file, err := pgpassfile.ParsePassfile(strings.NewReader(text))
	passwordOf := func(h *pgconn.FallbackConfig) string {
		host := h.Host
		if isSocket(host) {
			host = "localhost"
		}
		return file.FindPassword(host, strconv.Itoa(int(h.Port)), cfg.Database, cfg.User)
	}
	if err != nil || !slices.ContainsFunc(hostsOf(cfg), func(h *pgconn.FallbackConfig) bool { return passwordOf(h) != "" }) {
		return urlError("only a passfile with a line host:port:database:user:password that matches the URL")
	}
	cfg.AfterNetConnect = func(ctx context.Context, cfg *pgconn.Config, conn net.Conn) (net.Conn, error) {
		cfg.Password = passwordOf(dialedHost(ctx, cfg, conn.RemoteAddr().String()))
		return conn, nil
	}
	return nil
}

// dialedHost returns the configured host that has the given address, or else the first.
func dialedHost(ctx context.Context, cfg *pgconn.Config, addr string) *pgconn.FallbackConfig {
	hosts := hostsOf(cfg)
	for _, h := range hosts[1:] {
		names := []string{h.Host}
		if !isSocket(h.Host) {
			names, _ = cfg.LookupFunc(ctx, h.Host) // a host without an address was not dialed
		}
		if slices.ContainsFunc(names, func(name string) bool { _, own := pgconn.NetworkAddress(name, h.Port); return own == addr }) {
			return h
		}
	}
	return hosts[0]
}
