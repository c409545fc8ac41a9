package schema_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestSendStagesItsArguments(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	app := newApplication(t, db, "app", tenantA)
	for arguments, want := range map[string]string{
		`'q', '{"a":[1,"é"]}'`:                             `ready q Default - {"a": [1, "é"]} -`,
		`'q', 'null'`:                                      `ready q Default - null -`,
		`'q', '1', NULL, NULL, NULL`:                       `ready q Default - 1 -`,
		`'q', '1', '', 't', '{}'`:                          `ready q Default t 1 -`,
		`'q', '1', 'p', ''`:                                `ready q p - 1 -`,
		`'q', '1', headers => 'null', deliver_at => now()`: `ready q Default - 1 -`,
		`queue => 'q', payload => '1', partition => 'p', transaction_id => 't', headers => '{"a":"b"}'`:               `ready q p t 1 {"a": "b"}`,
		`'q' COLLATE "POSIX", '1', 'p' COLLATE "POSIX"`:                                                               `ready q p - 1 -`,
		`'q', '1', partition => '', transaction_id => 't', headers => '{"a":"b"}', deliver_at => '2999-01-01 00:00Z'`: `2999 q Default t 1 {"a": "b"}`,
	} {
		id := scan[string](t, app, `SELECT queen.send(`+arguments+`)::text`)
		require.Equal(t, want, scan[string](t, db, `
			SELECT concat_ws(' ', due, queue, partition, COALESCE(txn, '-'), payload, COALESCE(headers::text, '-')) FROM (
				SELECT 'ready' AS due, message_id, queue, partition, txn, payload, headers FROM queen.log_staged
				WHERE shard = queen.log_staged_shard_v1(queue, partition) UNION ALL
				SELECT to_char(deliver_at, 'YYYY'), message_id, queue, partition, txn, payload, headers FROM queen.log_staged_delayed
			) AS s WHERE message_id = $1`, id), arguments)
	}
}

func TestSendReturnsNullForADuplicateOfADelayedMessage(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	app, other := newApplication(t, db, "app", tenantA), newApplication(t, db, "other", tenantB)
	exec(t, db, `INSERT INTO queen.queues (tenant_id, name, dedup_window_seconds) VALUES ('`+tenantA+`', 'off', 0), ('`+tenantA+`', 'short', 60)`)
	const first = `'q', '1', 'p', 't', NULL, '2999-01-01 12:00Z'`
	require.True(t, scan[bool](t, other, `SELECT queen.send(`+first+`) IS NOT NULL`))
	for _, c := range []struct {
		arguments string
		staged    bool
	}{
		{first, true},
		{first, false},
		{`'q' COLLATE "POSIX", '2', 'p' COLLATE "POSIX", 't', NULL, '2999-01-01 11:00Z'`, false},
		{`'q', '1', 'p', 't', NULL, '2999-01-01 13:00Z'`, false},
		{`'q', '1', 'p', 't', NULL, '2999-01-01 13:00:01Z'`, true},
		{`'q', '1', 'p', 't', NULL, NULL`, true},
		{`'q', '1', 'p', 'u', NULL, '2999-01-01 12:00Z'`, true},
		{`'q', '1', 'o', 't', NULL, '2999-01-01 12:00Z'`, true},
		{`'off', '1', 'p', 't', NULL, '2999-01-01 12:00Z'`, true},
		{`'off', '1', 'p', 't', NULL, '2999-01-01 12:00Z'`, true},
		{`'short', '1', 'p', 't', NULL, '2999-01-01 12:00Z'`, true},
		{`'short', '1', 'p', 't', NULL, '2999-01-01 12:01Z'`, false},
		{`'short', '1', 'p', 't', NULL, '2999-01-01 12:02Z'`, true},
	} {
		const count = `SELECT (SELECT count(*) FROM queen.log_staged) + (SELECT count(*) FROM queen.log_staged_delayed)`
		before := scan[int](t, db, count)
		require.Equal(t, c.staged, scan[bool](t, app, `SELECT queen.send(`+c.arguments+`) IS NOT NULL`), c.arguments)
		require.Equal(t, c.staged, scan[int](t, db, count) > before, c.arguments)
	}
}

func TestSerializableSendersOfDelayedMessagesDoNotConflict(t *testing.T) {
	t.Parallel()
	app := newApplication(t, pgtest.New(t), "app", tenantA)
	const send = `SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SELECT queen.send('q', '1', 'p', gen_random_uuid()::text, NULL, '2999-01-01')`
	first, second := session(t, app, send), session(t, app, send)
	_, firstErr := first.Exec(t.Context(), `COMMIT`)
	_, secondErr := second.Exec(t.Context(), `COMMIT`)
	require.NoError(t, errors.Join(firstErr, secondErr))
}

func TestSendHoldsItsLimits(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	const (
		null, invalid = "22004", "22023"
		entries       = `(SELECT jsonb_object_agg(g, '') FROM generate_series(1, `
	)
	for _, c := range []struct{ accepted, rejected, code, text string }{
		{`'q', '1'`, `NULL, '1'`, null, "queue is NULL"},
		{`'q', 'null'`, `'q', NULL`, null, "payload is NULL"},
		{`' ', '1'`, `'', '1'`, invalid, "queue must have 1 to 255 characters, not 0"},
		{`repeat('é', 255), '1'`, `repeat('q', 256), '1'`, invalid, "queue must have 1 to 255 characters, not 256"},
		{`'q', '1', repeat('é', 512)`, `'q', '1', repeat('é', 512) || 'p'`, invalid, "partition is longer than the 1024 bytes"},
		{`'q', '1', 'p', repeat('é', 512)`, `'q', '1', 'p', repeat('é', 512) || 't'`, invalid, "transaction_id is longer than the 1024 bytes"},
		{`chr(32), '1'`, `chr(31), '1'`, invalid, "queue has a control character"},
		{`'q', '1', chr(126)`, `'q', '1', chr(127)`, invalid, "partition has a control character"},
		{`'q', '1', 'p', chr(160) || '€'`, `'q', '1', 'p', chr(159)`, invalid, "transaction_id has a control character"},
		{`'q', to_jsonb(repeat('x', 16777214))`, `'q', to_jsonb(repeat('x', 16777215))`, invalid, "16 MiB"},
		{`'q', (repeat('[', 512) || '1' || repeat(']', 512))::jsonb`, `'q', (repeat('[', 513) || repeat(']', 513))::jsonb`, invalid, "512 levels"},
		{`'q', '1', deliver_at => '9999-01-01'`, `'q', '1', deliver_at => 'infinity'`, invalid, "deliver_at is infinite"},
		{`'q', '1', deliver_at => '0001-01-01'`, `'q', '1', deliver_at => '-infinity'`, invalid, "deliver_at is infinite"},
		{`'q', '1', headers => '{}'`, `'q', '1', headers => '[]'`, invalid, "object of strings"},
		{`'q', '1', headers => '{"n":"1"}'`, `'q', '1', headers => '{"n":1}'`, invalid, `"n" must be a string`},
		{`'q', '1', headers => '{"n":""}'`, `'q', '1', headers => '{"":""}'`, invalid, "is empty"},
		{`'q', '1', headers => ` + entries + `64) AS g)`, `'q', '1', headers => ` + entries + `65) AS g)`, invalid, "64 entries"},
		{
			`'q', '1', headers => jsonb_build_object('n', repeat('x', 8191))`,
			`'q', '1', headers => jsonb_build_object('n', repeat('x', 8192))`, invalid, "8192 bytes",
		},
	} {
		require.NoError(t, tryExec(t.Context(), db, `SELECT queen.send(`+c.accepted+`)`), c.accepted)
		err := tryExec(t.Context(), db, `SELECT queen.send(`+c.rejected+`)`)
		require.Equal(t, c.code, code(err), c.rejected)
		require.ErrorContains(t, err, c.text)
	}
}

func TestSendStagesInCallOrderWithIDsOfVersion7(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	app := newApplication(t, db, "app", tenantA)
	before := scan[time.Time](t, db, `SELECT date_trunc('milliseconds', clock_timestamp())`)
	ids := scan[[]string](t, app, `SELECT array_agg(queen.send('q', to_jsonb(n))::text) FROM generate_series(1, 500) AS n`)
	after := scan[time.Time](t, db, `SELECT clock_timestamp() + '1 ms'`)

	require.Equal(t, ids, scan[[]string](t, db, `SELECT array_agg(message_id::text ORDER BY id) FROM queen.log_staged`))
	require.True(t, slices.IsSorted(ids))
	for _, text := range ids {
		id := uuid.MustParse(text)
		require.Equal(t, []any{uuid.Version(7), uuid.RFC4122}, []any{id.Version(), id.Variant()})
		require.WithinRange(t, time.Unix(id.Time().UnixTime()), before, after)
	}
}

// Three open transactions send to one partition from a trigger. None of them waits or fails,
// and only those that commit leave a message.
func TestSendFromTriggersUnderEveryIsolationLevel(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	app := newApplication(t, db, "app", tenantA)
	exec(t, db, `CREATE SCHEMA shop AUTHORIZATION `+nameOf(app))
	exec(t, app, `CREATE TABLE shop.orders (state TEXT);
		CREATE FUNCTION shop.announce() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM queen.send('q', to_jsonb(NEW.state)); RETURN NULL; END $$;
		CREATE TRIGGER announce AFTER INSERT ON shop.orders FOR EACH ROW EXECUTE FUNCTION shop.announce()`)
	for _, level := range []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"} {
		exec(t, db, `DELETE FROM queen.log_staged`)
		var ends []func()
		for _, c := range [][2]string{{"first", "COMMIT"}, {"second", "ROLLBACK"}, {"third", "COMMIT"}} {
			conn := session(t, app, `SET TRANSACTION ISOLATION LEVEL `+level+`; INSERT INTO shop.orders VALUES ('`+c[0]+`')`)
			ends = append(ends, func() {
				_, err := conn.Exec(t.Context(), c[1])
				require.NoError(t, err, level)
			})
		}
		require.Equal(t, []string{"application_roles", "encrypting_names", "log_staged", "queue_defaults", "queues", "suspended_tenants", "system_state"}, scan[[]string](t, db, `
			SELECT array_agg(DISTINCT c.relname::text) FROM pg_locks AS l JOIN pg_class AS c ON c.oid = l.relation
			JOIN pg_stat_activity AS a ON a.pid = l.pid
			WHERE a.usename = $1 AND c.relkind = 'r' AND c.relnamespace = 'queen'::regnamespace`, app.Config().User), "no lock of the log")
		for _, end := range ends {
			end()
		}
		require.Equal(t, `"first" "third"`, scan[string](t, db, `SELECT string_agg(payload, ' ' ORDER BY id) FROM queen.log_staged`), level)
	}
}
