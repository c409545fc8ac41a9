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

	"github.com/queenmq/queen/pkg/freeport"
)

// variableOwner lets services run as the owner of the schema, as an installation does
// that knows one role only.
const variableOwner = "QUEEN_TEST_OWNER"

// runtimeRole is whom the services of this test binary run as: it owns nothing.
func runtimeRole() string { return "queen_runtime_" + strconv.Itoa(os.Getpid()) }

const runtimePassword = "runtime"

// runtimeEnv is what makes a service connect as that role.
func runtimeEnv() []string {
	return []string{"PG_USER=" + runtimeRole(), "PG_PASSWORD=" + runtimePassword}
}

// brokerEnv is env for a broker, which applies no schema where it cannot.
func (d *Database) brokerEnv() []string {
	if d.owned {
		return d.env
	}
	return slices.Concat(d.env, []string{"QUEEN_APPLY_SCHEMA=0"})
}

// Monitor makes a role that may also see what PostgreSQL shows to members of
// pg_monitor alone, and answers what has a service connect as it.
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

// createRuntimeRole makes the role on a server.
func createRuntimeRole(ctx context.Context, admin *pgxpool.Pool) error {
	role := pgx.Identifier{runtimeRole()}.Sanitize()
	_, err := admin.Exec(ctx, "CREATE ROLE "+role+" LOGIN PASSWORD '"+runtimePassword+"'")
	if err != nil {
		return fmt.Errorf("create the role of services: %w", err)
	}
	return nil
}

// migrate applies the schema as its owner, and lets the services' role use it.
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

// makeTemplate migrates a database for others to be copies of.
func (s *suite) makeTemplate() (string, error) {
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
	s.onClose(func() { s.fault(pg.drop(context.Background(), db)) })
	db.Pool.Close() // nobody may be connected to what is copied
	return db.Name, s.migrate(ctx, db)
}

// createReady makes a database on which services can start: with the schema, unless
// they apply it themselves.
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

// NewBareDatabase makes a database without the schema, to which services connect as a
// superuser, and in which brokers apply it. options are those of CREATE DATABASE.
func NewBareDatabase(t testing.TB, options string) *Database {
	t.Helper()
	db := newDatabase(t, func(ctx context.Context, pg *postgres) (*Database, error) { return pg.create(ctx, options) })
	db.asOwner()
	return db
}

// AsSchemaOwner has services connect as a role that may connect, owns the two empty
// schemas, and has no other right.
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

// RunBroker runs the broker's binary on a database with the given arguments to its end.
func RunBroker(t testing.TB, db *Database, env []string, args ...string) Ended {
	t.Helper()
	path, err := current.broker()
	require.NoError(t, err)
	listen := []string{"PORT=" + strconv.Itoa(freeport.For(t)), "QUEEN_BIND_ADDR=127.0.0.1", "QUEEN_OPS_ADDR="}
	return execute(t, path, slices.Concat(cleanEnvironment(), db.brokerEnv(), listen, env), args...)
}
