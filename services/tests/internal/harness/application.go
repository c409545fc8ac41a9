package harness

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// Application creates a role that has nothing but the grant for a tenant and a schema of its own name.
// It returns the database as that role connects to it; Pool is still the owner's.
func (d *Database) Application(t testing.TB, tenant string) *Database {
	t.Helper()
	name := d.Name + "_application"
	d.Exec(t, "CREATE ROLE "+name+" LOGIN PASSWORD '"+runtimePassword+"'; CREATE SCHEMA AUTHORIZATION "+name)
	t.Cleanup(func() {
		d.Pool.Reset() // the test may have restarted the server
		_, err := d.Pool.Exec(context.Background(), "DROP OWNED BY "+name+"; DROP ROLE "+name)
		require.NoError(t, err)
	})
	d.Exec(t, `SELECT queen.grant_application($1, $2)`, name, tenant)
	app := *d
	app.env = slices.Concat(d.env, []string{"PG_USER=" + name, "PG_PASSWORD=" + runtimePassword})
	return &app
}

// ExecAsApplication runs a statement as the Application of Tenant, which it creates.
func (d *Database) ExecAsApplication(t testing.TB, sql string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), d.Application(t, Tenant()).URL())
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), sql)
	require.NoError(t, errors.Join(err, conn.Close(t.Context())), sql)
}

// OwnerURL is URL for the owner of the schema.
func (d *Database) OwnerURL(env ...string) string { return d.URL(slices.Concat(d.ownerEnv, env)...) }

// URL returns the address of the database for a client. env entries, such as those of StartPgBouncer,
// override the connection variables.
func (d *Database) URL(env ...string) string {
	c := Database{env: slices.Concat(d.env, env)}
	if whole := c.setting("PG_URL"); whole != "" {
		return whole
	}
	u := url.URL{
		Scheme: "postgres", User: url.UserPassword(c.setting("PG_USER"), c.setting("PG_PASSWORD")),
		Host: net.JoinHostPort(c.setting("PG_HOST"), c.setting("PG_PORT")), Path: d.Name, RawQuery: "sslmode=disable",
	}
	return u.String()
}
