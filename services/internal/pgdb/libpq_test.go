package pgdb

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOpenIgnoresInvalidLibpqVariables(t *testing.T) {
	for _, name := range []string{
		"PGHOST", "PGPORT", "PGDATABASE", "PGUSER", "PGPASSWORD", "PGPASSFILE", "PGAPPNAME", "PGCONNECT_TIMEOUT",
		"PGTARGETSESSIONATTRS", "PGSERVICE", "PGSERVICEFILE", "PGTZ", "PGOPTIONS", "PGMINPROTOCOLVERSION", "PGMAXPROTOCOLVERSION",
	} {
		t.Setenv(name, "stray")
	}
	byURL := valid()
	byURL.URL = "postgres://u@h/d"
	for _, c := range []Config{valid(), byURL} {
		db, err := Open(t.Context(), c)
		require.NoError(t, err)
		db.Close()
		cc := db.conn
		require.Equal(t, []any{"h", uint16(5432), "u", "", "d", connectTimeout}, []any{cc.Host, cc.Port, cc.User, cc.Password, cc.Database, cc.ConnectTimeout})
		require.Empty(t, cc.Fallbacks)
	}
	require.Equal(t, "stray", os.Getenv("PGSERVICE"), "the variable is restored, so that it can be warned about")
}
