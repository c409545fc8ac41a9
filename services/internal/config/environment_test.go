package config_test

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/testing/configtest"
)

// warnings returns the warnings logged for environ, without time and level.
func warnings(t *testing.T, environ []string, spec any) (lines []string) {
	t.Helper()
	var out bytes.Buffer
	config.WarnUnknown(t.Context(), slog.New(slog.NewTextHandler(&out, nil)), environ, spec)
	for line := range strings.Lines(out.String()) {
		_, text, _ := strings.Cut(strings.TrimSpace(line), "level=WARN msg=")
		lines = append(lines, text)
	}
	return lines
}

const notRead = `"environment variable is not read" variable=`

func TestOtherProgramsSettingsForTheDatabaseGetAWarning(t *testing.T) {
	configtest.Environment(t, nil)
	for read, names := range map[string]string{
		"PG_URL":           "DATABASE_URL POSTGRES_URL POSTGRESQL_URI",
		"PG_HOST":          "PGHOST POSTGRES_HOST DB_HOST DATABASE_HOST pg_host PG_HSOT",
		"PG_PORT":          "PGPORT POSTGRES_PORT DB_PORT",
		"PG_USER":          "PGUSER POSTGRES_USER",
		"PG_PASSWORD":      "PGPASSWORD PG_PASWORD POSTGRES_PASSWORD DB_PASS",
		"PG_USE_SSL":       "DB_SSL",
		"PG_PASSWORD_FILE": "POSTGRES_PASSWORD_FILE",
		"PG_DATABASE":      "PGDATABASE",
		"PGSSLMODE":        "DATABASE_SSLMODE",
		"DB_POOL_SIZE":     "PG_POOL_SIZE DB_POOLSIZE",
	} {
		for name := range strings.FieldsSeq(names) {
			require.Equal(t, []string{notRead + name + " did_you_mean=" + read}, warnings(t, []string{name + "=sesame"}, &pgdb.Config{}))
		}
	}
	for name := range strings.FieldsSeq("PGOPTIONS PGTZ PGSERVICE PGPASSFILE DB_DSN DB_NAME QUEEN_DATABASE_URL") {
		require.Equal(t, []string{notRead + name}, warnings(t, []string{name + "=sesame"}, &pgdb.Config{}))
	}
}

func TestOtherVariablesGetNoWarning(t *testing.T) {
	configtest.Environment(t, nil)
	require.Empty(t, warnings(t, []string{
		"PG_HOST=db", "PG_DB=mine", "PGHOST=", "PGUSER=\r", "PGDATA=/data", "PG_MAJOR=17", "PG_VERSION=17.2", "DBUS_SESSION_BUS_ADDRESS=x",
		"POSTGRES_PORT=tcp://10.0.0.1:5432", "POSTGRES_SERVICE_HOST=10.0.0.1", "DB_PORT_5432_TCP_ADDR=10.0.0.1", "QUEEN_TEST_PG_URL=x", "USER=me",
	}, &pgdb.Config{}))
}

func TestCarriageReturnStaysOnlyInASecret(t *testing.T) {
	configtest.Environment(t, nil, "PG_URL", "\r", "PG_HOST", "db\r", "PG_PORT", "6543\r", "PG_USER", "me\r", "PG_DB", "mine\r",
		"PG_USE_SSL", "on\r", "PG_SSL_ROOT_CERT", "\r", "DB_POOL_SIZE", "\r")
	for password, ending := range map[string]string{"sesame\r": "carriage return (CR)", "sesame\n": "line feed (LF)"} {
		t.Setenv("PG_PASSWORD", password)
		var c pgdb.Config
		require.NoError(t, config.Load(&c))
		require.Equal(t, pgdb.Config{
			Host: "db", Port: 6543, User: "me", Password: config.Secret(password), Database: "mine",
			UseSSL: true, SSLVerify: true, PoolSize: 40, StatementTimeout: 30000,
		}, c)
		require.Equal(t, []string{`"secret ends in a line break, which is kept as a part of it" variable=PG_PASSWORD reason="` + ending + `"`},
			warnings(t, os.Environ(), &c))
	}
}

func TestURLLosesItsCarriageReturn(t *testing.T) {
	configtest.Environment(t, nil, "PG_URL", "postgres://me:sesame@db/mine\r")
	var c pgdb.Config
	require.NoError(t, config.Load(&c))
	require.Equal(t, "mine", c.Database)
	require.Empty(t, warnings(t, os.Environ(), &c))
}
