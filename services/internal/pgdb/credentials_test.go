package pgdb

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/pglocal"
)

// replaceFile gives path a new content as the kubelet does, by replacing a link.
func replaceFile(t *testing.T, path, content string) string {
	t.Helper()
	target := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.WriteFile(target, []byte(content), 0o600))
	require.NoError(t, os.Symlink(target, path+".new"))
	require.NoError(t, os.Rename(path+".new", path))
	return path
}

func newFile(t *testing.T, content string) string {
	t.Helper()
	return replaceFile(t, filepath.Join(t.TempDir(), "file"), content)
}

func openPool(t *testing.T, cfg Config) *DB {
	t.Helper()
	db, err := Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return db
}

func execute(ctx context.Context, db *DB, sql string) error {
	return db.Do(ctx, "execute", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql)
		return err
	})
}

// startWithRole runs a server on which the role queen, with the password "first", logs in by the given
// rule of pg_hba.conf. admin runs a statement as the superuser.
func startWithRole(t *testing.T, rule string) (server *pglocal.Server, cfg Config, admin func(sql string)) {
	t.Helper()
	server, cfg = startServer(t)
	admin = func(sql string) {
		conn, err := pgx.Connect(t.Context(), server.URL("postgres"))
		require.NoError(t, err)
		defer closeConn(t.Context(), conn)
		_, err = conn.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	admin(`CREATE ROLE queen LOGIN PASSWORD 'first'`)
	require.NoError(t, os.WriteFile(filepath.Join(server.DataDir(), "pg_hba.conf"), []byte("host all postgres all trust\n"+rule+"\n"), 0o600))
	require.NoError(t, server.Restart(t.Context(), pglocal.ModeFast))
	cfg.User, cfg.PoolSize, cfg.StatementTimeout, cfg.AcquireTimeout = "queen", 8, 60000, time.Minute
	return server, cfg, admin
}

const byPassword = "host all queen all scram-sha-256"

// requireLogin requires that new connections, pooled and dedicated, succeed or are rejected.
func requireLogin(t *testing.T, db *DB, works bool) {
	t.Helper()
	db.pool.Reset()
	db.backoff.reset()
	conn, err := db.Session(t.Context())
	if !works {
		require.Error(t, err)
		require.ErrorIs(t, db.Ping(t.Context()), ErrPool)
		return
	}
	require.NoError(t, err)
	closeConn(t.Context(), conn)
	require.NoError(t, db.Ping(t.Context()))
	require.False(t, db.LoginFailing())
}

func TestPasswordRotatesInItsFile(t *testing.T) {
	t.Parallel()
	server, base, admin := startWithRole(t, byPassword)
	closed := freeport.For(t)
	hosts := fmt.Sprintf("127.0.0.1:%d,localhost:%d/postgres", closed, server.Port())
	for _, c := range []struct {
		content string
		use     func(cfg *Config, path string)
	}{
		{"%s", func(cfg *Config, path string) { cfg.PasswordFile = path }},
		{"postgres://queen:%s@" + hosts + "\n", func(cfg *Config, path string) { cfg.URLFile = path }},
		{"\uFEFF%s\r\n", func(cfg *Config, path string) {
			cfg.PasswordFile, cfg.URL = path, config.Secret("postgres://queen:old@"+hosts)
		}},
		{fmt.Sprintf("# two hosts\r\n127.0.0.1:%d:*:*:other\r\nlocalhost:*:postgres:queen:%%s\r\n", closed), func(cfg *Config, path string) {
			cfg.URL = config.Secret("postgres://queen@" + hosts + "?passfile=" + path)
		}},
	} {
		admin(`ALTER ROLE queen PASSWORD 'first'`)
		cfg, path := base, newFile(t, fmt.Sprintf(c.content, "first"))
		c.use(&cfg, path)
		db := openPool(t, cfg)
		requireLogin(t, db, true)
		require.NoError(t, db.Locate(t.Context()))

		admin(`ALTER ROLE queen PASSWORD 'second'`)
		requireLogin(t, db, false)
		require.True(t, db.LoginFailing())
		replaceFile(t, path, "") // half written
		requireLogin(t, db, false)
		replaceFile(t, path, fmt.Sprintf(c.content, "second"))
		requireLogin(t, db, true)
	}
}

func TestCertificatesRotateInTheirFiles(t *testing.T) {
	t.Parallel()
	server, variables, admin := startWithRole(t, "hostssl all queen all trust clientcert=verify-ca")
	admin(`ALTER SYSTEM SET ssl_ca_file = 'server.crt'`) // clients present the server's own certificate
	other, _ := newCert(t)
	bundle := strings.Repeat(other, 200<<10/len(other)) // larger than Linux allows a variable to be
	ca, cert, key := newFile(t, ""), newFile(t, ""), newFile(t, "")
	renewClient := func(current string) {
		private, err := os.ReadFile(filepath.Join(server.DataDir(), "server.key"))
		require.NoError(t, err)
		replaceFile(t, cert, current)
		replaceFile(t, key, string(private))
	}
	current := enableTLS(t, server)
	replaceFile(t, ca, bundle+current)
	renewClient(current)

	url := fmt.Sprintf("postgres://queen@127.0.0.1:%d/postgres?sslmode=verify-ca", server.Port())
	parameters := variables
	parameters.URL = config.Secret(url + "&sslrootcert=" + ca + "&sslcert=" + cert + "&sslkey=" + key)
	variables.UseSSL, variables.SSLRootCertFile, variables.SSLCertFile, variables.SSLKeyFile = true, ca, cert, key
	both := variables
	both.URL = config.Secret(url)
	pools := []*DB{openPool(t, variables), openPool(t, parameters), openPool(t, both)}
	requireAll := func(works bool) {
		for _, db := range pools {
			requireLogin(t, db, works)
			require.Equal(t, !works, db.LoginFailing())
		}
	}
	requireAll(true)

	current = enableTLS(t, server)
	requireAll(false)
	replaceFile(t, ca, bundle+current)
	requireAll(false)
	renewClient(current)
	requireAll(true)
}

func TestOpenConnectionsServeWhileLoginsFail(t *testing.T) {
	t.Parallel()
	_, cfg, admin := startWithRole(t, byPassword)
	cfg.Password = "first"
	for _, change := range []string{
		`ALTER ROLE queen PASSWORD 'second'`, `ALTER ROLE queen NOLOGIN`, `ALTER ROLE queen VALID UNTIL '2000-01-01'`,
		`REVOKE CONNECT ON DATABASE postgres FROM PUBLIC`,
	} {
		admin(`ALTER ROLE queen LOGIN PASSWORD 'first' VALID UNTIL 'infinity'`)
		db, second := openPool(t, cfg), cfg
		second.Follows = db
		pools := []*DB{db, openPool(t, second)} // the second has no connection
		require.NoError(t, db.Ping(t.Context()))

		admin(change)
		var calls errgroup.Group
		for i := range 16 {
			calls.Go(func() error { return execute(t.Context(), pools[i%2], `SELECT pg_sleep(0.01)`) })
		}
		require.NoError(t, calls.Wait(), change)
		require.True(t, db.LoginFailing(), change)
		require.False(t, expire(t, db).IsClosed(), "an old connection stays while it cannot be replaced")
	}
}

// expire uses a connection at the end of its lifetime, and returns it.
func expire(t *testing.T, db *DB) (used *pgx.Conn) {
	t.Helper()
	require.NoError(t, db.Do(t.Context(), "expire", func(_ context.Context, conn *pgx.Conn) error {
		used, conn.PgConn().CustomData()[expiryKey] = conn, time.Now().Add(-time.Second)
		return nil
	}))
	return used
}

func TestConnectionsOfARoleWithoutPrivileges(t *testing.T) {
	t.Parallel()
	server, cfg, admin := startWithRole(t, byPassword)
	admin(`REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC`)
	cfg.URL = config.Secret(fmt.Sprintf("postgres://queen:first@127.0.0.1:%d/postgres?application_name=my%%20shop", server.Port()))
	cfg.ApplicationName = "queen-broker"
	db := openPool(t, cfg)

	first := expire(t, db)
	require.Equal(t, "my shop", first.PgConn().ParameterStatus("application_name"))
	require.NotSame(t, first, expire(t, db), "an old connection is replaced")
	require.Zero(t, db.Changes())

	require.NoError(t, server.Restart(t.Context(), pglocal.ModeFast))
	require.NoError(t, db.Ping(t.Context()))
	require.EqualValues(t, 1, db.Changes(), "a restart is noticed without the timeline")
}

func TestUnusableCredentialFilesAreRejected(t *testing.T) {
	t.Parallel()
	certText, keyText := newCert(t)
	_, otherKey := newCert(t)
	cert, key, passfile := newFile(t, certText), newFile(t, keyText), newFile(t, "elsewhere:*:*:*:sesame\n")
	for want, change := range map[string]func(*Config){
		`PG_PASSWORD_FILE="/none": only the path of a readable file`: func(c *Config) { c.PasswordFile = "/none" },
		`PG_PASSWORD_FILE="<hidden>"`:                                func(c *Config) { c.PasswordFile = "sesame" },
		"only a file with a connection URL":                          func(c *Config) { c.URLFile = newFile(t, "\n") },
		"the password on one line":                                   func(c *Config) { c.PasswordFile = newFile(t, "queen\nsesame\n") },
		"only a file of PEM certificates":                            func(c *Config) { c.SSLRootCertFile = passfile },
		"only complete PEM blocks that hold certificates":            func(c *Config) { c.SSLRootCertFile = key },
		"both or neither":                                            func(c *Config) { c.SSLKeyFile = key },
		"or PG_SSL_CERT_FILE only true":                              func(c *Config) { c.SSLCertFile, c.SSLKeyFile, c.NoSSL = cert, key, true },
		"whose unencrypted key is in":                                func(c *Config) { c.SSLCertFile, c.SSLKeyFile = cert, newFile(t, otherKey) },
		"with a client certificate": func(c *Config) {
			c.SSLCertFile, c.SSLKeyFile, c.URL = cert, key, "postgres://me@db/mine?sslmode=disable"
		},
		`passfile="/none"`:                   func(c *Config) { c.URL = "postgres://me@db/mine?passfile=/none" },
		"that matches the URL":               func(c *Config) { c.URL = config.Secret("postgres://me@db/mine?passfile=" + passfile) },
		"a passfile only without a password": func(c *Config) { c.URL = config.Secret("postgres://me:sesame@db/mine?passfile=" + passfile) },
	} {
		c := valid()
		change(&c)
		require.ErrorContains(t, c.Validate(), want)
		require.NotContains(t, c.Validate().Error(), "sesame")
	}
}
