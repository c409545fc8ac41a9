package compat_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The schema no longer has all that these services call, so they must not start on it.
func TestOlderServicesRejectTheNewSchema(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabaseFor(t, true)
	current.Migrate(t, db, false)
	var generation, oldest int
	db.Row(t, `SELECT max(generation), max(min_compatible) FROM queen.schema_files`, nil, []any{&generation, &oldest})
	require.GreaterOrEqual(t, oldest, firstManual)
	before := catalogue(t, db)

	server := db.Pool.Config().ConnConfig
	env := []string{
		"PG_HOST=" + server.Host, fmt.Sprint("PG_PORT=", server.Port), "PG_USER=" + server.User, "PG_PASSWORD=" + server.Password, "PG_DATABASE=" + db.Name,
		"QUEEN_BIND_ADDR=127.0.0.1", "PORT=" + strconv.Itoa(freeport.For(t)), "QUEEN_OPS_ADDR=" + freeport.Address(freeport.For(t)),
	}
	for _, released := range releases {
		if released.generation >= oldest {
			continue
		}
		reason := fmt.Sprintf("it is of generation %d and admits binaries from %d, this one is %d", generation, oldest, released.generation)
		for _, command := range [][]string{{"broker"}, {"broker", "migrate"}, {"maintainer"}, {"sweeper"}} {
			ended := released.Run(t, command[0], env, command[1:]...)
			require.Contains(t, ended.Stdout+ended.Stderr, reason, "%s of %s", command, released.name)
			require.Equal(t, 1, ended.Code, "%s of %s", command, released.name)
		}
	}
	requireCompatible(t, catalogueBreaks(before, catalogue(t, db)))
}
