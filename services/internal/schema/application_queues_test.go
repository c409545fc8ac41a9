package schema_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// usable returns those of some queues to which a role may send. Delayed sends and acks must agree.
func usable(t *testing.T, owner, app *pgdb.DB) (queues []string) {
	t.Helper()
	for _, queue := range []string{"a", "ab", "b", "b.1", "bx", "c"} {
		partition := scan[string](t, owner, `SELECT p.id::text FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`, queue)
		sent := code(tryExec(t.Context(), app, `SELECT queen.send('`+queue+`', '1')`))
		require.Equal(t, sent, code(tryExec(t.Context(), app, `SELECT queen.send('`+queue+`', '1', deliver_at => now() + '1 h')`)), queue)
		require.Equal(t, map[string]string{"": leaseLost, denied: denied}[sent], code(tryExec(t.Context(), app, `SELECT queen.ack('`+partition+`', 'g', 'l', 0)`)), queue)
		if sent == "" {
			queues = append(queues, queue)
		}
	}
	return queues
}

func TestAGrantCanBeLimitedToSomeQueues(t *testing.T) {
	t.Parallel()
	owner := pgtest.New(t)
	exec(t, owner, `INSERT INTO queen.queues (name) SELECT unnest('{a,ab,b,b.1,bx,c}'::text[]);
		INSERT INTO queen.log_partitions (queue_id, name) SELECT id, 'p' FROM queen.queues`)
	app, second, member := newRole(t, owner, "app"), newRole(t, owner, "second"), newRole(t, owner, "member")
	grant := func(role *pgdb.DB, more string) error {
		return tryExec(t.Context(), owner, `SELECT queen.grant_application('`+role.Config().User+`'`+more+`)`)
	}
	require.NoError(t, grant(app, `, queues => ARRAY['a', 'b.*']`))
	require.Equal(t, []string{"a", "b.1"}, usable(t, owner, app))
	require.Equal(t, leaseLost, code(tryExec(t.Context(), app, ackNothing)))

	exec(t, owner, `UPDATE queen.application_roles SET origin = 'a copy', role = 1`)
	require.Equal(t, []string{"a", "b.1"}, usable(t, owner, app), "in a restored database")
	require.NoError(t, grant(second, `, '`+defaultTenant+`', '{c}'`))
	require.Equal(t, []string{"a", "b.1"}, usable(t, owner, app), "after the restored grants were stored anew")

	exec(t, owner, `GRANT `+nameOf(app)+`, `+nameOf(second)+` TO `+nameOf(member))
	require.Equal(t, []string{"a", "b.1", "c"}, usable(t, owner, member))
	require.NoError(t, grant(app, `, queues => '{}'`))
	require.Empty(t, usable(t, owner, app))
	require.Equal(t, []string{"c"}, usable(t, owner, member))
	require.NoError(t, grant(second, `, queues => '{}'`))
	require.Empty(t, usable(t, owner, member))
	require.NoError(t, grant(app, ``))
	require.Len(t, usable(t, owner, member), 6)

	require.NoError(t, grant(app, `, queues => array_fill(repeat('a', 255) || '*', ARRAY[256])`))
	for _, list := range []string{`NULL`, `'{NULL}'`, `'{""}'`, `'{a*b}'`, `'{**}'`, `'{{a}}'`, `ARRAY[repeat('a', 256)]`, `array_fill('a'::text, ARRAY[257])`} {
		require.ErrorContains(t, grant(app, `, queues => `+list), "at most 256 names", list)
	}
}
