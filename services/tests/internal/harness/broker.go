package harness

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/pglocal"
)

// Broker is one running broker with its database and a client for it, or several
// brokers on one database behind one client.
type Broker struct {
	*Client
	DB *Database
	// Each lists the brokers that the client uses in turn. For a single broker it holds the broker
	// itself.
	Each []*Broker
	// SQS is the base URL of a single broker's SQS API, if its Setup asks for one.
	SQS string

	*service // nil for several brokers

	ops string // base URL of the operations listener, if any

	// joining holds the mesh settings for each sweeper of the setup.
	joining [][]string
}

// Setup says what to start for a test.
type Setup struct {
	// Brokers is the number of brokers on the database. 0 means QUEEN_TEST_BROKERS.
	Brokers int
	// Database is an existing database to run on, such as that of a Pair.
	Database *Database
	// Server gives the test a PostgreSQL server of its own.
	Server bool
	// MaxConnections is max_connections for that server. 0 means 100.
	MaxConnections int
	// Settings are further parameters of that server.
	Settings map[string]string
	// Owner runs the services as the owner of the schema, and brokers then apply the schema at
	// startup. Otherwise they run as a role that owns nothing.
	Owner bool
	// Proxy puts a proxy between the brokers and PostgreSQL.
	Proxy bool
	// Sweepers is the number of sweepers on the database. They join the brokers' mesh.
	Sweepers int
	// Ops gives every broker an operations listener, which Ready needs.
	Ops bool
	// SQS gives every broker a port for the SQS API.
	SQS bool
	// Spool gives every broker a spool in a folder of its own.
	Spool bool
	// NoMesh starts brokers and sweepers without a mesh, so they exchange no hints.
	NoMesh bool
	// NoWait only launches the processes, for a database that they cannot use yet.
	NoWait bool
	// Env holds NAME=value for every broker, SweeperEnv for every sweeper.
	Env, SweeperEnv []string
}

// Installation is the set of processes that StartSetup started.
type Installation struct {
	*Broker
	Server *pglocal.Server // the test's private server, or nil
	Proxy  *Proxy          // or nil

	Sweepers []*Sweeper
}

// Shared returns the installation that all tests of a package share, with QUEEN_TEST_BROKERS
// brokers. Tests isolate themselves by queue name.
func Shared(t testing.TB) *Broker {
	t.Helper()
	b, err := current.shared()
	require.NoError(t, err)
	b.watch(t)
	return b
}

func (s *suite) startShared(setup Setup) (*Broker, error) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	pg, err := s.postgres()
	if err != nil {
		return nil, err
	}
	db, err := s.createReady(ctx, pg, false)
	if err != nil {
		return nil, err
	}
	if err := db.encrypt(ctx, Setup{}); err != nil {
		return nil, err
	}
	db.retryAtOnce(setup)
	setup.Env = append([]string{"DB_POOL_SIZE=30", "QUEEN_KV_POOL_SIZE=8"}, setup.Env...)
	b, err := s.newBrokers(ctx, db, setup)
	if err != nil {
		return nil, err
	}
	s.onClose(func() {
		s.recordError(b.stop())
		s.recordError(db.checkDeadlocks(context.Background()))
		s.recordError(pg.drop(context.Background(), db))
	})
	return b, nil
}

// Start runs QUEEN_TEST_BROKERS brokers on a new database until the test ends. env entries are
// NAME=value.
func Start(t testing.TB, env ...string) *Broker {
	t.Helper()
	return StartSetup(t, Setup{Env: env}).Broker
}

// StartOne is Start with exactly one broker. Use it if the test stops the broker, inspects it, or
// checks something that holds only for a single broker.
func StartOne(t testing.TB, env ...string) *Broker {
	t.Helper()
	return StartSetup(t, Setup{Brokers: 1, Env: env}).Broker
}

// StartSetup runs the processes of a setup until the test ends.
func StartSetup(t testing.TB, setup Setup) *Installation {
	t.Helper()
	inst := &Installation{}
	db := inst.database(t, setup)
	require.NoError(t, db.encrypt(t.Context(), setup))
	db.retryAtOnce(setup)
	if setup.Proxy {
		inst.Proxy = NewProxy(t, db)
		db.proxied(inst.Proxy)
	}
	setup.Env = slices.Concat([]string{"DB_POOL_SIZE=12"}, setup.Env)
	b, err := current.newBrokers(t.Context(), db, setup)
	require.NoError(t, err)
	b.cleanup(t)
	inst.Broker = b
	start := StartSweeper
	if setup.NoWait {
		start = LaunchSweeper
	}
	for i := range setup.Sweepers {
		inst.Sweepers = append(inst.Sweepers, start(t, db, slices.Concat(b.joining[i], setup.SweeperEnv)...))
	}
	inst.awaitMesh(t, setup)
	return inst
}

// awaitMesh waits until every sweeper sees all other mesh members.
func (s *Installation) awaitMesh(t testing.TB, setup Setup) {
	t.Helper()
	if setup.NoMesh || setup.NoWait {
		return
	}
	for _, sweeper := range s.Sweepers {
		sweeper.AwaitPeers(t, len(s.Each), len(s.Sweepers)-1)
	}
}

// database creates the installation's database, on the suite's server or on a private one.
func (s *Installation) database(t testing.TB, setup Setup) *Database {
	t.Helper()
	if setup.Database != nil {
		return setup.Database
	}
	if setup.Server {
		skipIfShort(t)
		var err error
		folder := "postgres-" + strconv.FormatInt(time.Now().UnixNano(), 36)
		settings := withConnections(cmp.Or(setup.MaxConnections, connectionsOfOneTest))
		maps.Copy(settings, setup.Settings)
		s.Server, err = current.startSeeded(t.Context(), folder, settings)
		require.NoError(t, err)
		owner, name := setup.Owner || current.owner(), seedDatabase
		if owner {
			name = "postgres" // empty, so that the brokers apply the schema
		}
		db, err := openDatabase(t.Context(), s.Server.URL("postgres"), name)
		require.NoError(t, err)
		t.Cleanup(db.Pool.Close)
		if owner {
			db.asOwner()
		}
		return db
	}
	return newDatabase(t, func(ctx context.Context, pg *postgres) (*Database, error) {
		return current.createReady(ctx, pg, setup.Owner)
	})
}

// NewDatabase creates a database without the schema on the suite's server.
func NewDatabase(t testing.TB) *Database {
	t.Helper()
	return newDatabase(t, func(ctx context.Context, pg *postgres) (*Database, error) {
		db, err := pg.create(ctx, "")
		if err == nil && current.owner() {
			db.asOwner()
		}
		return db, err
	})
}

func newDatabase(t testing.TB, create func(context.Context, *postgres) (*Database, error)) *Database {
	t.Helper()
	skipIfShort(t)
	pg, err := current.postgres()
	require.NoError(t, err)
	db, err := create(t.Context(), pg)
	require.NoError(t, err)
	t.Cleanup(func() {
		if err := pg.drop(context.Background(), db); err != nil {
			t.Error(err)
		}
	})
	return db
}

// Migrate applies the schema to a database.
func Migrate(t testing.TB, db *Database) {
	t.Helper()
	require.NoError(t, current.migrate(t.Context(), db))
}

// Sibling runs another broker on the same database, outside the mesh.
func (b *Broker) Sibling(t testing.TB, env ...string) *Broker {
	t.Helper()
	peer, err := current.newBrokers(t.Context(), b.DB, Setup{Brokers: 1, Env: slices.Concat([]string{"DB_POOL_SIZE=12"}, env)})
	require.NoError(t, err)
	peer.cleanup(t)
	return peer
}

// cleanup stops the brokers when the test ends.
func (b *Broker) cleanup(t testing.TB) {
	b.watch(t)
	t.Cleanup(func() {
		if err := b.stop(); err != nil {
			t.Error(err)
		}
	})
}

// watch prints the brokers' output if the test fails.
func (b *Broker) watch(t testing.TB) {
	for _, one := range b.Each {
		one.log.watch(t, one.URL)
	}
}

// newBrokers starts the brokers of a setup one after the other, so that only the first applies the
// schema.
func (s *suite) newBrokers(ctx context.Context, db *Database, setup Setup) (*Broker, error) {
	run, err := s.run()
	if err != nil {
		return nil, err
	}
	// Parsing takes a second, which must not count towards the first request of a test.
	if _, err := s.contract(); err != nil {
		return nil, err
	}
	n := cmp.Or(setup.Brokers, run.brokers)
	setup.Env = slices.Concat(run.brokerEnv, setup.Env)
	all := &Broker{DB: db}
	mesh := make([][]string, n+setup.Sweepers)
	if !setup.NoMesh {
		if mesh, err = meshEnvironment(len(mesh)); err != nil {
			return nil, err
		}
	}
	var urls []string
	for i := range n {
		b, err := s.newBroker(ctx, db, setup, slices.Concat(mesh[i], setup.Env))
		if b != nil {
			all.Each = append(all.Each, b)
		}
		if err != nil {
			return nil, errors.Join(err, all.stop())
		}
		urls = append(urls, b.URL)
	}
	all.joining = mesh[n:]
	if n == 1 {
		all.Each[0].joining = all.joining
		return all.Each[0], nil
	}
	all.Client = s.brokerClient(urls...).with(all.Each[0].identity)
	return all, nil
}

func (s *suite) newBroker(ctx context.Context, db *Database, setup Setup, env []string) (*Broker, error) {
	path, err := s.broker()
	if err != nil {
		return nil, err
	}
	port, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	url := "http://127.0.0.1:" + strconv.Itoa(port)
	address := ""
	if setup.Ops {
		opsPort, err := freeport.Reserve()
		if err != nil {
			return nil, err
		}
		address = freeport.Address(opsPort)
	}
	if setup.Spool {
		dir, err := os.MkdirTemp(s.dir, "spool-")
		if err != nil {
			return nil, err
		}
		env = append(env, "FILE_BUFFER_DIR="+dir)
	}
	env, client := authenticate(env, s.brokerClient(url))
	env = slices.Concat(cleanEnvironment(), db.brokerEnv(), []string{
		"PORT=" + strconv.Itoa(port), "QUEEN_BIND_ADDR=127.0.0.1", "QUEEN_OPS_ADDR=" + address,
		// All tests share one tenant and run at once, so lift the rate limits.
		"QUEEN_KV_READ_RATE=1000000", "QUEEN_KV_READ_BURST=1000000", "QUEEN_KV_WRITE_RATE=1000000", "QUEEN_KV_WRITE_BURST=1000000", "QUEEN_KV_CELL_RATE=0",
	}, env)
	b := &Broker{DB: db, ops: "http://" + address, Client: client, service: newService("broker", path, url+"/health", env)}
	b.Each = []*Broker{b}
	if setup.SQS {
		if err := b.reserveSQSPort(); err != nil {
			return nil, err
		}
	}
	if setup.NoWait {
		return b, b.launch()
	}
	return b, b.boot(ctx)
}

// brokerClient returns a client that checks every response against the OpenAPI description.
func (s *suite) brokerClient(urls ...string) *Client {
	c := NewClient(urls...)
	c.verify = s.verify
	return c
}

// Ready reports whether a single broker is ready, and otherwise why not. It needs a Setup with Ops.
// A broker that is not listening is not ready.
func (b *Broker) Ready(ctx context.Context) (bool, string) { return ready(ctx, NewClient(b.ops)) }

// Restart starts a single broker again on the same port.
func (b *Broker) Restart(t testing.TB) {
	t.Helper()
	require.NoError(t, b.TryRestart(t.Context()))
}

// TryRestart is Restart for use outside the test's goroutine.
func (b *Broker) TryRestart(ctx context.Context) error {
	b.CloseIdle()
	return b.boot(ctx)
}

// stop stops every broker and returns their errors.
func (b *Broker) stop() error {
	if b.Client != nil {
		b.CloseIdle()
	}
	var problems []error
	for _, one := range b.Each {
		problems = append(problems, one.service.stop())
		one.CloseIdle()
	}
	return errors.Join(problems...)
}

// cleanEnvironment returns the caller's environment without any variable that configures a service.
func cleanEnvironment() []string {
	prefixes := []string{"PG", "QUEEN_", "POP_", "DB_", "DEFAULT_", "JWT_", "LOG_", "OTEL_", "PORT=", "FILE_BUFFER_",
		"RETENTION_", "PARTITION_", "METRICS_", "STATS_", "RETAINED_"}
	return slices.DeleteFunc(os.Environ(), func(kv string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(kv, p) })
	})
}
