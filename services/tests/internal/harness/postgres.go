package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
)

// postgres is the server of one test binary: a private one, or the one that
// QUEEN_TEST_PG_URL names.
type postgres struct {
	url    string // of the maintenance database
	admin  *pgxpool.Pool
	number atomic.Int64 // of the next database
}

// Database is one database of that server.
type Database struct {
	Name string
	// Pool gives tests direct access to the database.
	Pool     *pgxpool.Pool
	address  string   // of the server
	env      []string // how a service connects
	ownerEnv []string // how the schema's owner connects
	owned    bool     // services connect as the owner
}

// asOwner makes services connect as the owner of the schema, and brokers apply it.
func (d *Database) asOwner() { d.env, d.owned = d.ownerEnv, true }

func (s *suite) startPostgres() (*postgres, error) {
	url := os.Getenv(variableServer)
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	private := url == ""
	if private {
		server, err := s.startSeeded(ctx, "postgres", withConnections(plentyOfConnections))
		if err != nil {
			return nil, err
		}
		url = server.URL("postgres")
	}
	admin, err := pgxpool.New(ctx, url)
	if err != nil {
		return nil, fmt.Errorf("connect to PostgreSQL: %w", err)
	}
	s.onClose(admin.Close)
	if private {
		return &postgres{url: url, admin: admin}, nil // the seed has the role
	}
	if err := createRuntimeRole(ctx, admin); err != nil {
		return nil, err
	}
	s.onClose(func() {
		_, err := admin.Exec(context.Background(), "DROP ROLE "+pgx.Identifier{runtimeRole()}.Sanitize())
		s.recordError(err)
	})
	return &postgres{url: url, admin: admin}, nil
}

const (
	// variableServer names an existing server to use instead of a private one.
	variableServer = "QUEEN_TEST_PG_URL"

	plentyOfConnections  = 600 // for the suite's server, which many tests use at once
	connectionsOfOneTest = 100

	// seedDatabase is the database of the seed that has the schema.
	seedDatabase = "queen_seed"
)

// makeSeed creates a cluster with the runtime role and seedDatabase, and returns its data folder.
// Copying it is much cheaper than running initdb and migrate for every private server.
func (s *suite) makeSeed() (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	server, err := s.startServer(ctx, "seed", "", withConnections(connectionsOfOneTest))
	if err != nil {
		return "", err
	}
	admin, err := pgxpool.New(ctx, server.URL("postgres"))
	if err != nil {
		return "", fmt.Errorf("connect to PostgreSQL: %w", err)
	}
	_, err = admin.Exec(ctx, "CREATE DATABASE "+seedDatabase+" STRATEGY file_copy")
	err = errors.Join(err, createRuntimeRole(ctx, admin))
	admin.Close()
	if err != nil {
		return "", err
	}
	db, err := openDatabase(ctx, server.URL("postgres"), seedDatabase)
	if err != nil {
		return "", err
	}
	db.Pool.Close()
	return server.DataDir(), errors.Join(s.migrate(ctx, db), server.Stop(ctx))
}

func withConnections(n int) map[string]string {
	return map[string]string{"max_connections": strconv.Itoa(n)}
}

// startSeeded runs a private server on a copy of the seed.
func (s *suite) startSeeded(ctx context.Context, name string, settings map[string]string) (*pglocal.Server, error) {
	seed, err := s.seed()
	if err != nil {
		return nil, err
	}
	return s.startServer(ctx, name, seed, settings)
}

// startServer runs a private server without durability. Its data is a copy of seed, or a new
// cluster if seed is empty.
func (s *suite) startServer(ctx context.Context, name, seed string, settings map[string]string) (*pglocal.Server, error) {
	server, err := pglocal.Start(ctx, pglocal.Options{
		Dir: filepath.Join(s.data, name), Fast: true, Seed: seed,
		Settings: settings,
	})
	if err != nil {
		return nil, fmt.Errorf("start PostgreSQL: %w", err)
	}
	s.onClose(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		s.recordError(server.Stop(ctx))
	})
	return server, nil
}

// create makes a database; options are those of CREATE DATABASE.
func (p *postgres) create(ctx context.Context, options string) (*Database, error) {
	name := "queen_e2e_" + strconv.Itoa(os.Getpid()) + "_" + strconv.FormatInt(p.number.Add(1), 10)
	if _, err := p.admin.Exec(ctx, "CREATE DATABASE "+pgx.Identifier{name}.Sanitize()+" STRATEGY file_copy "+options); err != nil {
		return nil, fmt.Errorf("create a database: %w", err)
	}
	return openDatabase(ctx, p.url, name)
}

func openDatabase(ctx context.Context, url, name string) (*Database, error) {
	cfg, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, fmt.Errorf("read the PostgreSQL address: %w", err)
	}
	cfg.ConnConfig.Database = name
	cfg.MaxConns = 8
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("open the database: %w", err)
	}
	address := net.JoinHostPort(cfg.ConnConfig.Host, strconv.Itoa(int(cfg.ConnConfig.Port)))
	env := []string{
		"PG_HOST=" + cfg.ConnConfig.Host,
		"PG_PORT=" + strconv.Itoa(int(cfg.ConnConfig.Port)),
		"PG_USER=" + cfg.ConnConfig.User,
		"PG_PASSWORD=" + cfg.ConnConfig.Password,
		"PG_DATABASE=" + name,
		"PG_USE_SSL=false",
	}
	return &Database{Name: name, Pool: pool, address: address, env: slices.Concat(env, runtimeEnv()), ownerEnv: env}, nil
}

// proxied makes brokers connect through a proxy. The suite's own pool does not.
func (d *Database) proxied(p *Proxy) { d.env = append(d.env, p.Env()...) }

// drop removes a database even if sessions are still connected.
func (p *postgres) drop(ctx context.Context, db *Database) error {
	db.Pool.Close()
	_, err := p.admin.Exec(ctx, "DROP DATABASE IF EXISTS "+pgx.Identifier{db.Name}.Sanitize()+" WITH (FORCE)")
	if err != nil {
		return fmt.Errorf("drop a database: %w", err)
	}
	return nil
}

// checkDeadlocks returns an error if the database has had a deadlock, which invariant lock-order
// forbids. The broker retries a deadlock victim, so no response would show it. The broker's
// sessions must have ended, because a session flushes its statistics when it ends.
func (d *Database) checkDeadlocks(ctx context.Context) error {
	var n int
	err := d.Pool.QueryRow(ctx, `SELECT deadlocks FROM pg_stat_database WHERE datname = current_database()`).Scan(&n)
	if err == nil && n > 0 {
		err = fmt.Errorf("%d deadlocks in the shared database", n)
	}
	return err
}

// Exec runs one statement directly and returns the number of affected rows.
func (d *Database) Exec(t testing.TB, sql string, args ...any) int64 {
	t.Helper()
	tag, err := d.Pool.Exec(t.Context(), sql, args...)
	require.NoError(t, err, sql)
	return tag.RowsAffected()
}

// Row scans the only row of a query.
func (d *Database) Row(t testing.TB, sql string, args, dst []any) {
	t.Helper()
	require.NoError(t, d.Pool.QueryRow(t.Context(), sql, args...).Scan(dst...), sql)
}

// Value returns the single value of a query.
func Value[T any](t testing.TB, d *Database, sql string, args ...any) T {
	t.Helper()
	var v T
	d.Row(t, sql, args, []any{&v})
	return v
}
