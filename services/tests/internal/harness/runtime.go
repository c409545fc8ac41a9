package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
)

// variableOwner makes services run as the owner of the schema, as in an installation with only one
// role.
const variableOwner = "QUEEN_TEST_OWNER"

// runtimeRole returns the role that this test binary's services run as. It owns nothing.
func runtimeRole() string { return "queen_runtime_" + strconv.Itoa(os.Getpid()) }

const runtimePassword = "runtime"

// runtimeEnv returns the settings that make a service connect as that role.
func runtimeEnv() []string {
	return []string{"PG_USER=" + runtimeRole(), "PG_PASSWORD=" + runtimePassword}
}

// brokerEnv returns a broker's database settings. A broker that is not the owner does not apply the
// schema.
func (d *Database) brokerEnv() []string {
	if d.owned {
		return d.env
	}
	return slices.Concat(d.env, []string{"QUEEN_APPLY_SCHEMA=0"})
}

// Monitor creates a runtime role that is also a member of pg_monitor, and returns the settings that
// make a service connect as it.
func (d *Database) Monitor(t testing.TB) []string {
	t.Helper()
	if d.owned {
		return nil // the owner sees everything
	}
	name := d.Name + "_monitor"
	role := pgx.Identifier{name}.Sanitize()
	d.Exec(t, "CREATE ROLE "+role+" LOGIN PASSWORD '"+runtimePassword+"' IN ROLE pg_monitor, "+pgx.Identifier{runtimeRole()}.Sanitize())
	t.Cleanup(func() {
		_, err := d.Pool.Exec(context.Background(), "DROP ROLE "+role)
		require.NoError(t, err)
	})
	return []string{"PG_USER=" + name, "PG_PASSWORD=" + runtimePassword}
}

// createRuntimeRole creates the runtime role on a server.
func createRuntimeRole(ctx context.Context, admin *pgxpool.Pool) error {
	role := pgx.Identifier{runtimeRole()}.Sanitize()
	_, err := admin.Exec(ctx, "CREATE ROLE "+role+" LOGIN PASSWORD '"+runtimePassword+"'")
	if err != nil {
		return fmt.Errorf("create the role of services: %w", err)
	}
	return nil
}

// migrate applies the schema as its owner and grants access to the runtime role.
func (s *suite) migrate(ctx context.Context, db *Database) error {
	path, err := s.broker()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "migrate")
	cmd.Env = slices.Concat(cleanEnvironment(), db.ownerEnv)
	if !db.owned {
		cmd.Env = append(cmd.Env, "QUEEN_RUNTIME_ROLE="+runtimeRole())
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("migrate: %w\n%s", err, out)
	}
	return nil
}

// makeTemplate returns a migrated database from which the tests' databases are copied.
func (s *suite) makeTemplate() (string, error) {
	if os.Getenv(variableServer) == "" {
		return seedDatabase, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	pg, err := s.postgres()
	if err != nil {
		return "", err
	}
	db, err := pg.create(ctx, "")
	if err != nil {
		return "", err
	}
	s.onClose(func() { s.recordError(pg.drop(context.Background(), db)) })
	db.Pool.Close() // a template must have no connections
	return db.Name, s.migrate(ctx, db)
}

// createReady creates a database on which services can start. It has the schema unless the brokers
// apply it themselves.
func (s *suite) createReady(ctx context.Context, pg *postgres, owner bool) (*Database, error) {
	if owner || s.owner() {
		db, err := pg.create(ctx, "")
		if err == nil {
			db.asOwner()
		}
		return db, err
	}
	template, err := s.template()
	if err != nil {
		return nil, err
	}
	return pg.create(ctx, "TEMPLATE "+pgx.Identifier{template}.Sanitize())
}

// NewBareDatabase creates a database without the schema. Services connect to it as a superuser, and
// brokers apply the schema. options are those of CREATE DATABASE.
func NewBareDatabase(t testing.TB, options string) *Database {
	t.Helper()
	db := newDatabase(t, func(ctx context.Context, pg *postgres) (*Database, error) { return pg.create(ctx, options) })
	db.asOwner()
	return db
}

// AsSchemaOwner makes services connect as a role that may connect and owns the two empty schemas,
// but has no other privilege.
func (d *Database) AsSchemaOwner(t testing.TB) {
	t.Helper()
	name := d.Name + "_owner"
	d.Exec(t, fmt.Sprintf(`CREATE ROLE %[1]s LOGIN PASSWORD '%[2]s';
		REVOKE ALL ON DATABASE %[3]s FROM PUBLIC; REVOKE ALL ON SCHEMA public FROM PUBLIC; GRANT CONNECT ON DATABASE %[3]s TO %[1]s;
		CREATE SCHEMA queen AUTHORIZATION %[1]s; CREATE SCHEMA queen_streams AUTHORIZATION %[1]s`, name, runtimePassword, d.Name))
	t.Cleanup(func() {
		_, err := d.Pool.Exec(context.Background(), "DROP OWNED BY "+name+"; DROP ROLE "+name)
		require.NoError(t, err)
	})
	d.ownerEnv = slices.Concat(d.ownerEnv, []string{"PG_USER=" + name, "PG_PASSWORD=" + runtimePassword})
	d.asOwner()
}

// StartOn runs one broker on a database until the test ends.
func StartOn(t testing.TB, db *Database, env ...string) *Broker {
	t.Helper()
	return (&Broker{DB: db}).Sibling(t, env...)
}

// RunBroker runs the broker binary with the given arguments until it exits.
func RunBroker(t testing.TB, db *Database, env []string, args ...string) Ended {
	t.Helper()
	path, err := current.broker()
	require.NoError(t, err)
	listen := []string{"PORT=" + strconv.Itoa(freeport.For(t)), "QUEEN_BIND_ADDR=127.0.0.1", "QUEEN_OPS_ADDR="}
	return execute(t, path, slices.Concat(cleanEnvironment(), db.brokerEnv(), listen, env), args...)
}
