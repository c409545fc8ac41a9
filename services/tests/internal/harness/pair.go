package harness

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/tests/internal/process"
)

// Replication says whether a commit waits for the standby. Its value is that of
// synchronous_standby_names.
type Replication string

// The kinds of replication.
const (
	Asynchronous Replication = ""
	Synchronous  Replication = "*"
)

// Pair is a PostgreSQL primary and a streaming standby. Only the test changes their roles.
type Pair struct {
	// DB names both servers in PG_URL, for Setup.Database. Its Pool connects to the first that
	// accepts writes.
	DB *Database
	// First and Second are in the order of the URL. First starts as the primary.
	First, Second *Node
}

// Node is a primary or a standby. It keeps its port. Its methods are not safe for concurrent use.
type Node struct {
	// DB is the database on this server alone, whatever its role.
	DB *Database

	replication Replication
	other       *Node
	options     pglocal.Options
	server      *pglocal.Server
	frozen      process.Frozen
}

// StartPair runs a primary with the schema and its standby until the test ends.
func StartPair(t testing.TB, replication Replication) *Pair {
	t.Helper()
	first := StartPrimary(t)
	first.replication = replication
	first.other = first.AddStandby(t)
	return &Pair{DB: AnyOf(t, first, first.other), First: first, Second: first.other}
}

// StartPrimary runs a server with the schema until the test ends. Its standbys are asynchronous.
func StartPrimary(t testing.TB) *Node {
	t.Helper()
	skipIfShort(t)
	seed, err := current.seed()
	require.NoError(t, err)
	n := newNode(t, Asynchronous)
	n.startFrom(t, seed)
	return n
}

// StartUnrelated runs a server with a system identifier of its own and an empty database.
func StartUnrelated(t testing.TB) *Node {
	t.Helper()
	n := newNode(t, Asynchronous)
	n.startFrom(t, "")
	out, err := exec.CommandContext(t.Context(), n.server.Program("createdb"), "--maintenance-db", n.server.URL("postgres"), seedDatabase).CombinedOutput()
	require.NoError(t, err, "createdb: %s", out)
	return n
}

// AddStandby runs another standby of a primary until the test ends.
func (n *Node) AddStandby(t testing.TB) *Node {
	t.Helper()
	standby := newNode(t, n.replication)
	standby.other = n
	standby.Rebuild(t)
	return standby
}

// AnyOf returns a database whose URL lists the servers.
func AnyOf(t testing.TB, nodes ...*Node) *Database {
	t.Helper()
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.DB.address)
	}
	return replicatedDatabase(t, addresses...)
}

// replicatedDatabase returns the seed's database on whichever of the servers accepts writes.
func replicatedDatabase(t testing.TB, addresses ...string) *Database {
	t.Helper()
	location := "@" + strings.Join(addresses, ",") + "/" + seedDatabase + "?sslmode=disable&target_session_attrs=read-write"
	owner := "postgres://postgres" + location
	cfg, err := pgxpool.ParseConfig(owner + "&connect_timeout=5")
	require.NoError(t, err)
	cfg.AfterRelease = func(*pgx.Conn) bool { return false } // the next statement may need another server
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	db := &Database{
		Name: seedDatabase, Pool: pool, ownerEnv: []string{"PG_URL=" + owner},
		env: []string{"PG_URL=postgres://" + runtimeRole() + ":" + runtimePassword + location},
	}
	if current.owner() {
		db.asOwner()
	}
	return db
}

// serverDatabase returns the seed's database on one local server.
func serverDatabase(t testing.TB, port int) *Database {
	t.Helper()
	db, err := openDatabase(t.Context(), "postgres://postgres@"+freeport.Address(port)+"?sslmode=disable", seedDatabase)
	require.NoError(t, err)
	t.Cleanup(db.Pool.Close)
	return db
}

func newNode(t testing.TB, replication Replication) *Node {
	t.Helper()
	port := freeport.For(t)
	n := &Node{DB: serverDatabase(t, port), replication: replication, options: pglocal.Options{
		Dir: filepath.Join(current.data, "node-"+strconv.Itoa(port)), Port: port, Fast: true,
		Settings: map[string]string{"wal_keep_size": "256MB", "wal_retrieve_retry_interval": "100ms"},
	}}
	t.Cleanup(func() { require.NoError(t, n.remove(context.Background())) })
	return n
}

func (n *Node) startFrom(t testing.TB, data string) {
	t.Helper()
	n.options.Seed = data
	var err error
	n.server, err = pglocal.Start(t.Context(), n.options)
	require.NoError(t, err)
	n.DB.Pool.Reset()
}

// remove ends the server and deletes its data.
func (n *Node) remove(ctx context.Context) error {
	if n.server == nil {
		return nil
	}
	return errors.Join(n.crash(ctx), pglocal.Remove(ctx, n.options.Dir))
}

// crash ends the server without a checkpoint. Frozen backends do not run again. The postmaster does,
// to free its shared memory, which would otherwise stay until the machine restarts.
func (n *Node) crash(ctx context.Context) error {
	var err error
	if len(n.frozen) > 0 {
		backends := n.frozen[1:]
		err = errors.Join(backends.Kill(), syscall.Kill(n.server.PID(), syscall.SIGQUIT), n.frozen.Thaw())
	}
	return errors.Join(err, n.server.StopImmediate(ctx))
}

// Stop shuts the server down cleanly. A primary first sends all its WAL to a connected standby.
func (n *Node) Stop(t testing.TB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	require.NoError(t, n.server.Stop(ctx))
}

// Start starts a stopped or killed server in the role that it had.
func (n *Node) Start(t testing.TB) {
	t.Helper()
	require.NoError(t, n.server.Restart(t.Context(), pglocal.ModeFast))
	n.DB.Pool.Reset()
}

// Kill ends all processes of the server at once. The server may be frozen.
func (n *Node) Kill(t testing.TB) {
	t.Helper()
	n.Freeze(t)
	require.NoError(t, n.crash(t.Context()))
}

// Freeze suspends all processes of the server. Its connections stay open, and nothing responds.
func (n *Node) Freeze(t testing.TB) {
	t.Helper()
	var err error
	n.frozen, err = process.Freeze(t.Context(), n.server.PID())
	// This runs before the services stop, which would otherwise wait for the server.
	t.Cleanup(func() { n.Thaw(t) })
	require.NoError(t, err)
}

// Thaw continues a frozen server.
func (n *Node) Thaw(t testing.TB) {
	t.Helper()
	require.NoError(t, n.frozen.Thaw())
}

// Promote makes a standby a primary, and leaves the other server as it is. Commits wait for no
// standby until the other server is rebuilt.
func (n *Node) Promote(t testing.TB) {
	t.Helper()
	n.Set(t, "synchronous_standby_names", string(Asynchronous))
	require.True(t, Value[bool](t, n.DB, `SELECT pg_promote()`), "the promotion did not finish")
}

// Rebuild replaces the server, in whatever state, with a new standby of the other one. It returns
// when the pair's kind of replication is in force.
func (n *Node) Rebuild(t testing.TB) {
	t.Helper()
	require.NoError(t, n.remove(t.Context()))
	primary, backup := n.other, n.options.Dir+"-backup"
	out, err := exec.CommandContext(t.Context(), primary.server.Program("pg_basebackup"), "--dbname", primary.server.URL("postgres"),
		"--pgdata", backup, "--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest").CombinedOutput()
	require.NoError(t, err, "pg_basebackup: %s", out)
	n.startFrom(t, backup)
	require.NoError(t, os.RemoveAll(backup))
	primary.Set(t, "synchronous_standby_names", string(n.replication))
	// Commits start to wait when the checkpointer has read the setting.
	primary.DB.Exec(t, `CHECKPOINT`)
	n.CatchUp(t)
}

// CatchUp waits until a standby streams and has replayed what the primary has committed so far.
func (n *Node) CatchUp(t testing.TB) {
	t.Helper()
	primary := n.other.DB
	position := Value[string](t, primary, `SELECT pg_current_wal_flush_lsn()::text`)
	Eventually(t, bootTimeout, "the standby catches up", func() bool {
		return Value[bool](t, primary, `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE state = 'streaming')`) &&
			Value[bool](t, n.DB, `SELECT pg_last_wal_replay_lsn() >= $1::pg_lsn`, position)
	})
}

// Set changes a setting of the running server. Write value as SHOW prints it.
func (n *Node) Set(t testing.TB, name, value string) {
	t.Helper()
	n.DB.Exec(t, Value[string](t, n.DB, `SELECT format('ALTER SYSTEM SET %I = %L', $1::text, $2::text)`, name, value))
	n.DB.Exec(t, `SELECT pg_reload_conf()`)
	Eventually(t, bootTimeout, name+" is "+value, func() bool { return Value[string](t, n.DB, `SELECT current_setting($1)`, name) == value })
}
