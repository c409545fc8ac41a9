package harness

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Binaries is a folder with the built services of one version, each under its own name
// (broker, maintainer, sweeper). It lets a test run several versions on one database.
type Binaries string

// Path returns the path of a service's binary.
func (b Binaries) Path(service string) string { return filepath.Join(string(b), service) }

func (b Binaries) binary(service string) func() (string, error) {
	return func() (string, error) { return b.Path(service), nil }
}

// StartBroker runs a broker until the test ends. Its responses are not compared with the
// OpenAPI file of the working tree, which may describe another version.
func (b Binaries) StartBroker(t testing.TB, db *Database, env ...string) *Broker {
	t.Helper()
	s := &suite{broker: b.binary("broker")}
	broker, err := s.newBroker(t.Context(), db, Setup{Ops: true}, slices.Concat([]string{"DB_POOL_SIZE=12"}, env))
	require.NoError(t, err)
	broker.verify = nil
	broker.cleanup(t)
	return broker
}

// StartMaintainer runs a maintainer until the test ends, and waits until it is ready.
func (b Binaries) StartMaintainer(t testing.TB, db *Database, env ...string) *Maintainer {
	t.Helper()
	w := newWorker(t, "maintainer", b.binary("maintainer"), db, env...)
	w.start(t)
	return &Maintainer{w}
}

// StartSweeper runs a sweeper until the test ends, and waits until it is ready.
func (b Binaries) StartSweeper(t testing.TB, db *Database, env ...string) *Sweeper {
	t.Helper()
	w := newWorker(t, "sweeper", b.binary("sweeper"), db, env...)
	w.start(t)
	return &Sweeper{w}
}

// Migrate applies the schema of this version as its owner. With grant it names the role
// of the services in QUEEN_RUNTIME_ROLE.
func (b Binaries) Migrate(t testing.TB, db *Database, grant bool) {
	t.Helper()
	s := &suite{broker: b.binary("broker")}
	require.NoError(t, s.migrate(t.Context(), &Database{ownerEnv: db.ownerEnv, owned: !grant}))
}

// Run runs a service until it exits. env holds its only settings.
func (b Binaries) Run(t testing.TB, service string, env []string, args ...string) Ended {
	t.Helper()
	return execute(t, b.Path(service), slices.Concat(cleanEnvironment(), env), args...)
}

// NewDatabaseFor creates a database without the schema. Services connect as its owner or as the
// runtime role, regardless of QUEEN_TEST_OWNER.
func NewDatabaseFor(t testing.TB, owner bool) *Database {
	t.Helper()
	db := NewDatabase(t)
	db.env, db.owned = slices.Concat(db.ownerEnv, runtimeEnv()), false
	if owner {
		db.asOwner()
	}
	return db
}

// Mesh returns the settings that join n processes in one mesh, one list for each.
func Mesh(t testing.TB, n int) [][]string {
	t.Helper()
	env, err := meshEnvironment(n)
	require.NoError(t, err)
	return env
}
