package staging

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// breakPartition makes every push to the partitions with a name fail with an SQLSTATE.
func (f *fixture) breakPartition(name, code string) {
	f.exec(`CREATE OR REPLACE FUNCTION public.fail() RETURNS TRIGGER LANGUAGE plpgsql AS
		$$ BEGIN RAISE EXCEPTION 'broken on purpose' USING ERRCODE = TG_ARGV[0]; END $$;
		CREATE OR REPLACE TRIGGER broken BEFORE UPDATE ON queen.log_partitions
		FOR EACH ROW WHEN (NEW.name = '` + name + `') EXECUTE FUNCTION public.fail('` + code + `')`)
}

func TestALockDelaysOnlyItsPartition(t *testing.T) {
	f := setup(t)
	for _, c := range []struct{ queue, lock string }{
		{"partition", `SELECT FROM queen.log_partitions WHERE name = 'Default' FOR UPDATE`},
		{"row", `SELECT FROM queen.log_staged ORDER BY id LIMIT 1 FOR UPDATE`},
	} {
		m := f.mover()
		m.limit.Rows = 10
		other := f.neighbour(c.queue, "Default")
		f.configure(c.queue, `name = name`)
		f.exec(`SELECT queen.send($1, to_jsonb(g)) FROM generate_series(1, 50) AS g`, c.queue)
		f.exec(`SELECT queen.send($1, '1', $2)`, c.queue, other)
		commit := f.begin(c.lock)
		require.Equal(t, Report{Moved: 1, Postponed: 1}, f.until(m, 50), c.queue)
		require.Equal(t, "1", f.payloads(c.queue, other))
		commit()
		require.Equal(t, Report{Moved: 50}, f.until(m, 0), c.queue)
		require.Equal(t, numbers(50), f.payloads(c.queue, "Default"))
	}
}

func TestAQueueThatIsBeingDeletedDelaysNoOther(t *testing.T) {
	f := setup(t)
	m := f.mover()
	f.configure("deleted", `name = name`)
	commit := f.begin(`DELETE FROM queen.queues WHERE name = 'deleted'`)
	f.exec(`SELECT queen.send(q, '1', 'p' || g) FROM unnest('{deleted,other}'::TEXT[]) AS q, generate_series(1, 4) AS g`)
	f.until(m, 4)
	require.Equal(t, "1", f.payloads("other", "p4"))
	commit()
	f.until(m, 0)
	require.Equal(t, "1", f.payloads("deleted", "p4"))
}

func TestOnlyPermanentErrorsMakeDeadLetters(t *testing.T) {
	f := setup(t)
	id := value[string](f, `SELECT queen.send('q', '{"n": 1}', 'broken', headers => '{"h": "v"}')::TEXT`)
	for _, code := range []string{"40001", "53100", "42883"} {
		f.breakPartition("broken", code)
		f.exec(`SELECT queen.send('q', '1', 'sound')`)
		require.Equal(t, Report{Moved: 1, Postponed: 1}, f.once(f.mover()), code)
	}
	f.breakPartition("broken", "22000")
	require.Equal(t, Report{DeadLettered: 1}, f.once(f.mover()))
	require.JSONEq(t, `{"consumer_group":"__send__","offset":-1,"message_id":"`+id+`","transaction_id":"`+id+`","payload":{"n":1},"headers":{"h":"v"}}`,
		value[string](f, `SELECT to_json(d)::TEXT FROM (
			SELECT consumer_group, "offset", message_id, transaction_id, payload, headers FROM queen.log_dlq WHERE error LIKE '%broken on purpose%') AS d`))
	require.Zero(t, f.staged())
}

func TestABadRowHoldsNothingUp(t *testing.T) {
	f := setup(t)
	deep := strings.Repeat("[", wire.MaxDepth+1) + strings.Repeat("]", wire.MaxDepth+1)
	f.exec(`SELECT queen.send('q', to_jsonb(g), transaction_id => 't' || g % 8) FROM generate_series(1, 10) AS g`)
	f.exec(`UPDATE queen.log_staged SET payload = CASE payload WHEN '2' THEN $1 ELSE 'not JSON' END WHERE payload IN ('2', '6')`, deep)
	// The id of a dead letter stays free, so 10 is stored and only 9 is a duplicate.
	require.Equal(t, Report{Moved: 7, Duplicates: 1, DeadLettered: 2}, f.until(f.mover(), 0))
	require.Equal(t, "1 3 4 5 7 8 10", f.payloads("q", "Default"))
	for txn, want := range map[string]string{"t2": deep, "t6": "not JSON"} {
		got := value[[]byte](f, `SELECT payload::TEXT FROM queen.log_dlq WHERE transaction_id = $1`, txn)
		require.Equal(t, want, string(store.DecodeSnapshot(got)))
	}
}

func TestRowsWaitForASweeperWithTheKey(t *testing.T) {
	f := setup(t)
	current, old := key(t, "a"), key(t, "b")
	f.configure("secret", `encryption_enabled = TRUE`)
	f.exec(`SELECT queen.grant_application(current_user, allow_plaintext => true)`)
	f.exec(`SELECT queen.send('secret', to_jsonb(g)) FROM generate_series(1, 20) AS g`)
	f.exec(`SELECT queen.send('plain', to_jsonb(g)) FROM generate_series(1, 20) AS g`)
	f.exec(`UPDATE queen.log_staged SET payload = $1, key_id = $2 WHERE queue = 'plain' AND payload = '3'`, string(old.Seal(nil, []byte("3"))), old.ID())
	f.exec(`SELECT queen.send('plain', '1', $1)`, f.neighbour("plain", "Default"))
	require.Equal(t, []string{old.ID()}, value[[]string](f, `SELECT r_key_ids FROM queen.encryption_state_v1()`))

	keyless := f.mover()
	keyless.limit.Rows = 10
	require.Equal(t, 3, f.until(keyless, 38).Moved)
	require.Equal(t, "1 2", f.payloads("plain", "Default"))

	f.keys = envelope.NewKeyring(current)
	require.Equal(t, Report{Moved: 20, Postponed: 1}, f.once(f.mover()))
	f.keys = envelope.NewKeyring(current, old)
	m := f.mover()
	require.Equal(t, Report{Moved: 18}, f.once(m))
	for _, queue := range []string{"secret", "plain"} {
		_, sealed := f.frames(queue, "Default")
		require.True(t, sealed, queue)
		require.Equal(t, numbers(20), f.payloads(queue, "Default"))
	}

	f.breakPartition("Default", "22000")
	f.exec(`SELECT queen.send('secret', '"hidden"')`)
	require.Equal(t, Report{DeadLettered: 1}, f.once(m))
	opened, err := f.keys.Open(nil, value[[]byte](f, `SELECT payload::TEXT FROM queen.log_dlq WHERE key_id = $1`, current.ID()))
	require.NoError(t, err)
	require.Equal(t, `"hidden"`, string(opened))
}
