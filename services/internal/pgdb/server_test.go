package pgdb

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/pglocal"
)

// seed is the cluster that startServer copies, so that initdb runs only once. Package pgtest has
// a cached one, but it imports this package.
var seed struct { //nolint:gochecknoglobals // shared by all tests of the binary
	once      sync.Once
	dir, data string
	err       error
}

func makeSeed() (err error) {
	if seed.dir, err = pglocal.MakeScratch("queen-pgdb-"); err != nil {
		return err
	}
	server, err := pglocal.Start(context.Background(), pglocal.Options{Dir: seed.dir, Fast: true})
	if err != nil {
		return err
	}
	seed.data = server.DataDir()
	return server.Stop(context.Background())
}

// RemoveSeed deletes the shared cluster. TestMain calls it after the last test.
func RemoveSeed() { _ = os.RemoveAll(seed.dir) }

// startServer runs a private server without TLS.
func startServer(t *testing.T) (*pglocal.Server, Config) {
	t.Helper()
	seed.once.Do(func() { seed.err = makeSeed() })
	require.NoError(t, seed.err)
	dir, err := pglocal.MakeScratch("queen-pgdb-")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	server, err := pglocal.Start(t.Context(), pglocal.Options{Dir: dir, Fast: true, Seed: seed.data})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.StopImmediate(context.Background())) })
	return server, Config{
		Host: server.Host(), Port: server.Port(), User: server.User(), Database: "postgres",
		SSLVerify: true, PoolSize: 2, StatementTimeout: 5000,
	}
}

// enableTLS gives the server a self-signed certificate. The server writes the files itself, so that
// its user owns them.
func enableTLS(t *testing.T, server *pglocal.Server) (ca string) {
	t.Helper()
	cert, key := newCert(t)
	run := func(sql string) {
		conn, err := pgx.Connect(t.Context(), server.URL("postgres"))
		require.NoError(t, err)
		defer func() { require.NoError(t, conn.Close(context.Background())) }()
		_, err = conn.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	for name, text := range map[string]string{"server.crt": cert, "server.key": key} {
		path := filepath.Join(server.DataDir(), name)
		run(`COPY (SELECT line FROM unnest(string_to_array('` + text[:len(text)-1] + `', E'\n')) AS line) TO '` + path + `'`)
		require.NoError(t, os.Chmod(path, 0o600))
	}
	run("ALTER SYSTEM SET ssl = on")
	require.NoError(t, server.Restart(t.Context(), pglocal.ModeFast))
	return cert
}

// encrypted connects and returns whether the server reports the connection as encrypted.
func encrypted(t *testing.T, cfg Config) (string, error) {
	t.Helper()
	db, err := Open(t.Context(), cfg)
	require.NoError(t, err)
	defer db.Close()
	var ssl bool
	err = db.Do(t.Context(), "look", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()`).Scan(&ssl)
	})
	return strconv.FormatBool(ssl), err
}

func TestTLSAgainstARealServer(t *testing.T) {
	t.Parallel()
	server, cfg := startServer(t)
	cfg.UseSSL, cfg.SSLVerify = true, false
	_, err := encrypted(t, cfg)
	require.ErrorIs(t, err, ErrPool, "there is no fallback to plain text")

	cfg.SSLVerify = true
	ca := enableTLS(t, server)
	stranger, _ := newCert(t)
	for name, tc := range map[string]struct {
		change func(*Config)
		want   string // empty if the connection must fail
	}{
		"given CA":                  {func(c *Config) { c.SSLRootCert = ca }, "true"},
		"any certificate":           {func(c *Config) { c.SSLVerify = false }, "true"},
		"plain":                     {func(c *Config) { c.UseSSL = false }, "false"},
		"system roots":              {func(*Config) {}, ""},
		"another CA":                {func(c *Config) { c.SSLRootCert = stranger }, ""},
		"another CA beats the flag": {func(c *Config) { c.SSLRootCert, c.SSLVerify = stranger, false }, ""},
		"another host name":         {func(c *Config) { c.SSLRootCert, c.Host = ca, "localhost" }, ""},
	} {
		c := cfg
		tc.change(&c)
		got, err := encrypted(t, c)
		if tc.want == "" {
			require.ErrorIs(t, err, ErrPool, name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, tc.want, got, name)
	}
	cfg.SSLRootCert, cfg.StatementTimeout = ca, 1000 // long enough for the statement to start
	requireCancelled(t, cfg)
}

// requireCancelled checks that a cancel request reaches the server.
func requireCancelled(t *testing.T, cfg Config) {
	t.Helper()
	db, err := Open(t.Context(), cfg)
	require.NoError(t, err)
	defer db.Close()
	err = db.Do(t.Context(), "sleep", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "SELECT pg_sleep(300)")
		return err
	})
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Equal(t, "57014", SQLState(err))
}

func TestUnsupportedOptionalSettingIsSkipped(t *testing.T) {
	t.Parallel()
	server, _ := startServer(t)
	conn, err := pgx.Connect(t.Context(), server.URL("postgres"))
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(context.Background())) }()
	require.NoError(t, set(t.Context(), conn, "SET TimeZone = 'Asia/Tokyo';",
		"SET client_connection_check_interval = '-2s';", "SET unknown = 1;", "SET port = 1;", "SET tcp_user_timeout = 7;"))
	var got string
	require.NoError(t, conn.QueryRow(t.Context(), "SELECT current_setting('TimeZone') || current_setting('tcp_user_timeout')").Scan(&got))
	require.Equal(t, "Asia/Tokyo7", got)
	require.Error(t, set(t.Context(), conn, "SET nonsense = 1;", ""))
}

// readOnly starts a server that rejects writes, like a standby.
func readOnly(t *testing.T) *pglocal.Server {
	t.Helper()
	server, _ := startServer(t)
	conn, err := pgx.Connect(t.Context(), server.URL("postgres"))
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), "ALTER SYSTEM SET default_transaction_read_only = on")
	require.NoError(t, err)
	require.NoError(t, conn.Close(t.Context()))
	require.NoError(t, server.Restart(t.Context(), pglocal.ModeFast))
	return server
}

func TestMultiHostURLUsesWritableServer(t *testing.T) {
	t.Parallel()
	standby := readOnly(t)
	primary, _ := startServer(t)
	url := func(hosts string) Config {
		return withURL("postgres://" + primary.User() + "@" + hosts + "/postgres")
	}
	at := func(s *pglocal.Server) string { return net.JoinHostPort(s.Host(), strconv.Itoa(s.Port())) }
	for _, hosts := range []string{
		at(primary) + "," + at(standby), at(standby) + "," + at(primary), freeport.Address(freeport.For(t)) + "," + at(standby) + "," + at(primary),
	} {
		db, err := Open(t.Context(), url(hosts))
		require.NoError(t, err)
		require.NoError(t, db.Do(t.Context(), "write", func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, `CREATE TEMP TABLE written ()`)
			return err
		}), hosts)
		session, err := db.Session(t.Context())
		require.NoError(t, err)
		var port int
		require.NoError(t, session.QueryRow(t.Context(), `SELECT inet_server_port()`).Scan(&port))
		require.Equal(t, primary.Port(), port, hosts)
		require.NoError(t, session.Close(t.Context()))
		db.Close()
	}
	db, err := Open(t.Context(), url(at(standby)+","+at(standby)))
	require.NoError(t, err)
	defer db.Close()
	require.ErrorContains(t, db.Ping(t.Context()), "read only")
}

func TestURLEncryptsAndVerifies(t *testing.T) {
	t.Parallel()
	server, _ := startServer(t)
	ca := enableTLS(t, server)
	stranger, _ := newCert(t)
	file := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(file, []byte(ca), 0o600))
	for name, tc := range map[string]struct {
		host, query, ca string
		want            string // empty if the connection must fail
	}{
		"no mode":                          {"127.0.0.1", "", "", "false"},
		"encrypted":                        {"127.0.0.1", "?sslmode=require", "", "true"},
		"authority in a file":              {"127.0.0.1", "?sslrootcert=" + file, "", "true"},
		"authority beside the URL":         {"127.0.0.1", "", ca, "true"},
		"wrong authority":                  {"127.0.0.1", "?sslmode=verify-ca", stranger, ""},
		"name is not checked":              {"localhost", "?sslmode=verify-ca", ca, "true"},
		"wrong host name":                  {"localhost", "?sslmode=verify-full", ca, ""},
		"not signed by a public authority": {"127.0.0.1", "?sslmode=verify-full", "", ""},
		"explicit system roots":            {"127.0.0.1", "?sslrootcert=system", "", ""},
	} {
		cfg := withURL("postgres://" + server.User() + "@" + tc.host + ":" + strconv.Itoa(server.Port()) + "/postgres" + tc.query)
		cfg.SSLRootCert = tc.ca
		got, err := encrypted(t, cfg)
		if tc.want == "" {
			require.ErrorIs(t, err, ErrPool, name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, tc.want, got, name)
	}
}
