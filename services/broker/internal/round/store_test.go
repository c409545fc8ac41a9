package round_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

type database struct {
	round.DB
	t      *testing.T
	packer *segment.Packer
}

// newDatabase returns one whose sessions have an encryption key.
func newDatabase(t *testing.T) *database {
	t.Helper()
	key, err := envelope.ParseKey(strings.Repeat("0123456789abcdef", 4))
	require.NoError(t, err)
	cfg := pgtest.NewConfig(t)
	cfg.Keys = envelope.NewKeyring(key)
	pool, err := pgdb.Open(context.Background(), cfg)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	packer, err := segment.NewPacker(3)
	require.NoError(t, err)
	return &database{DB: round.DB{Store: store.New(pool), Pool: pool}, t: t, packer: packer}
}

func (d *database) exec(sql string, args ...any) {
	d.t.Helper()
	require.NoError(d.t, d.Pool.Do(d.t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql, args...)
		return err
	}))
}

// register subscribes groups to a new queue.
func (d *database) register(queue string, groups ...string) {
	d.t.Helper()
	for _, g := range groups {
		_, err := d.PopWildcard(d.t.Context(), queue, store.Pop{Tenant: store.DefaultTenant(), Group: g, Budget: 1, Worker: "first"})
		require.NoError(d.t, err)
	}
}

func (d *database) segment(queue, partition string, n int) store.PushSegment {
	d.t.Helper()
	frames := make([]segment.Frame, n)
	for i := range frames {
		frames[i] = segment.Frame{MessageID: uuid.New(), TransactionID: uuid.NewString(), Payload: []byte(`1`)}
	}
	blob, hashes, err := d.packer.Pack(frames)
	require.NoError(d.t, err)
	return store.PushSegment{Tenant: store.DefaultTenant(), Queue: queue, Partition: partition, Count: n, Blob: blob, Hashes: hashes, Verified: store.VerifiedNone}
}

func (d *database) commit(w *round.Work) *round.Work {
	d.t.Helper()
	require.NoError(d.t, d.Commit(d.t.Context(), w))
	return w
}

// cursors describes those of a group, without what differs between two calls.
func (d *database) cursors(queue, group string) (text string) {
	d.t.Helper()
	require.NoError(d.t, d.Pool.Do(d.t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `
			SELECT COALESCE(string_agg((jsonb_strip_nulls(to_jsonb(c)) - '{consumer_group,created_at,lease_acquired_at,lease_expires_at,auto_acked}'::text[])::text
			       || COALESCE((c.lease_expires_at - c.lease_acquired_at)::text, ''), E'\n' ORDER BY p.name), '')
			FROM queen.log_consumers AS c JOIN queen.log_partitions AS p ON p.id = c.partition_id JOIN queen.queues AS q ON q.id = p.queue_id
			WHERE q.name = $1 AND c.consumer_group = $2`, queue, group).Scan(&text)
	}))
	return text
}

// hold runs a statement in a transaction that stays open until the test ends.
func (d *database) hold(sql string, args ...any) {
	d.t.Helper()
	conn, err := d.Pool.Session(d.t.Context())
	require.NoError(d.t, err)
	d.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	tx, err := conn.Begin(d.t.Context())
	require.NoError(d.t, err)
	_, err = tx.Exec(d.t.Context(), sql, args...)
	require.NoError(d.t, err)
}

func claim(queue, group string, partitions ...string) *round.Claim {
	return &round.Claim{Queue: queue, Partitions: partitions, Pop: store.Pop{
		Tenant: store.DefaultTenant(), Group: group, Worker: "w", Budget: 10, MaxBytes: 1 << 20, PartitionIDs: make([]uuid.UUID, len(partitions)),
	}}
}

// The changes that make a cursor, its partition or its queue unusual. $1 is the partition.
var unusual = []string{
	`UPDATE queen.log_consumers SET worker_id = 'other', batch_end = committed + 1, lease_acquired_at = now(), lease_expires_at = now() + '1 h' WHERE partition_id = $1`,
	`UPDATE queen.log_consumers SET attempt_offset = committed + 1, attempt_count = 2 WHERE partition_id = $1`,
	`UPDATE queen.log_consumers SET attempt_offset = committed, attempt_count = 2, failed_at = now(), last_error = 'x', alone = TRUE WHERE partition_id = $1`,
	`UPDATE queen.log_consumers SET worker_id = 'other', batch_end = committed + 1, attempt_offset = committed + 1, attempt_count = 1,
		lease_acquired_at = now() - INTERVAL '2 s', lease_expires_at = now() - INTERVAL '1 s' WHERE partition_id = $1`,
	`UPDATE queen.log_consumers SET retry_at = now() + '1 h' WHERE partition_id = $1`,
	`UPDATE queen.log_consumers SET halted_offset = committed + 1 WHERE partition_id = $1`,
	`UPDATE queen.log_consumers SET suspect_end = committed + 2 WHERE partition_id = $1`,
	`UPDATE queen.log_consumers SET suspect_end = committed, given_up_offset = committed WHERE partition_id = $1`,
	`UPDATE queen.log_consumers SET batch_retry_count = 1 WHERE partition_id = $1`,
	`DELETE FROM queen.log_consumers WHERE partition_id = $1`,
	`DELETE FROM queen.log_segments WHERE partition_id = $1 AND base_offset = 0`,
	`UPDATE queen.queues SET delayed_processing = 3600 WHERE id = (SELECT queue_id FROM queen.log_partitions WHERE id = $1)`,
	`UPDATE queen.queues SET window_buffer = 3600 WHERE id = (SELECT queue_id FROM queen.log_partitions WHERE id = $1)`,
	`UPDATE queen.queues SET lease_time = 77 WHERE id = (SELECT queue_id FROM queen.log_partitions WHERE id = $1)`,
	`UPDATE queen.consumer_groups_metadata SET conflation = TRUE WHERE queue_id = (SELECT queue_id FROM queen.log_partitions WHERE id = $1)`,
}

// randomClaim fills a queue whose groups "round" and "list" have equal cursors, and returns a claim of the first.
func (d *database) randomClaim(random *rand.Rand, queue string) *round.Claim {
	d.t.Helper()
	d.register(queue, "round", "list")
	var partitions []string
	var ids []uuid.UUID
	for i := range 1 + random.IntN(4) {
		name, id, stored := fmt.Sprint("p", i), uuid.Nil, 0
		for range random.IntN(4) {
			n := 1 + random.IntN(4)
			id, stored = d.commit(&round.Work{Segments: []store.PushSegment{d.segment(queue, name, n)}}).Verdicts[0].PartitionID, stored+n
		}
		d.exec(`UPDATE queen.log_consumers SET committed = $2 WHERE partition_id = $1`, id, random.IntN(stored+1)-1)
		if random.IntN(3) == 0 {
			d.exec(unusual[random.IntN(len(unusual))], id)
		}
		partitions, ids = append(partitions, name), append(ids, []uuid.UUID{id, uuid.Nil}[random.IntN(2)])
	}
	c := claim(queue, "round", partitions...)
	c.PartitionIDs, c.Budget, c.MaxPartitions, c.LeaseSeconds, c.AutoAck = ids, 1+random.IntN(12), random.IntN(4), 9*random.IntN(2), random.IntN(4) == 0
	return c
}

func TestARoundClaimsWhatAClaimAloneWould(t *testing.T) {
	t.Parallel()
	d, random := newDatabase(t), rand.New(rand.NewPCG(8, 0))
	served, declined := 0, 0
	for n := range longtest.Pick(50, 600) {
		var w round.Work
		var before []string
		for i := range 4 {
			c := d.randomClaim(random, fmt.Sprint("q", n, "-", i))
			w.Claims, before = append(w.Claims, c), append(before, d.cursors(c.Queue, "round"))
		}
		if n%2 == 1 {
			for i, c := range w.Claims[:len(w.Claims)-n%3%2] {
				c.Partitions, c.PartitionIDs, c.OnlyPushes, c.AutoAck = c.Partitions[:1], c.PartitionIDs[:1], true, c.AutoAck && n%4 == 1
				if random.IntN(3) > 0 {
					d.exec(`UPDATE queen.log_consumers AS c SET committed = p.last_offset FROM queen.log_partitions AS p
						WHERE p.id = c.partition_id AND p.name = 'p0' AND p.queue_id = (SELECT id FROM queen.queues WHERE name = $1)`, c.Queue)
				}
				w.Segments, before[i] = append(w.Segments, d.segment(c.Queue, "p0", 1+random.IntN(4))), d.cursors(c.Queue, "round")
			}
		}
		for i, c := range d.commit(&w).Claims {
			if c.Declined != 0 {
				declined++
				require.Empty(t, c.Result.Claimed, c.Queue)
				require.Equal(t, d.cursors(c.Queue, "list"), d.cursors(c.Queue, "round"), c.Queue)
				continue
			}
			twin := c.Pop
			twin.Group = "list"
			want, err := d.PopList(t.Context(), c.Queue, c.Partitions, false, twin)
			require.NoError(t, err)
			require.Equal(t, append([]store.Popped{}, want.Claimed...), append([]store.Popped{}, c.Result.Claimed...), "%s %+v\n%s", c.Queue, c.Pop, before[i])
			require.Equal(t, d.cursors(c.Queue, "list"), d.cursors(c.Queue, "round"), "%s %+v", c.Queue, c.Pop)
			served += min(len(want.Claimed), 1)
		}
	}
	require.Greater(t, served, 60)
	require.Greater(t, declined, 20)
}

func TestASegmentThatTheRoundHasStoredIsNotRead(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.register("q", "g")
	afterPush := func(s store.PushSegment) (*round.Work, []store.Popped) {
		c := claim("q", "g", s.Partition)
		c.OnlyPushes = true
		w := d.commit(&round.Work{Segments: []store.PushSegment{s}, Claims: []*round.Claim{c}})
		d.exec(`UPDATE queen.log_consumers SET committed = batch_end, batch_end = NULL, worker_id = NULL`)
		return w, c.Result.Claimed
	}
	first, _ := afterPush(d.segment("q", "p", 2))

	// A claim that reads the table gets no message.
	d.exec(`CREATE FUNCTION queen.hide() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
		CREATE TRIGGER hide BEFORE INSERT ON queen.log_segments FOR EACH ROW EXECUTE FUNCTION queen.hide()`)
	w, got := afterPush(d.segment("q", "p", 3))
	require.Equal(t, []store.PoppedSegment{{
		Base: 2, Take: 3, Count: 3, CreatedAt: w.Verdicts[0].CreatedAt.UTC().Format(store.CreatedAtLayout), Blob: w.Segments[0].Blob,
	}}, got[0].Segments)
	d.exec(`DROP TRIGGER hide ON queen.log_segments`)

	other := d.commit(&round.Work{Segments: []store.PushSegment{d.segment("q", "p", 2)}})
	w, got = afterPush(first.Segments[0])
	require.Equal(t, store.PushDuplicate, w.Verdicts[0].Status)
	require.Equal(t, other.Segments[0].Blob, got[0].Segments[0].Blob, "an earlier segment of the same size is not taken for the one that was not stored")
}

func TestANewCursorIsInsertedWithItsLease(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.register("q", "round", "list", "small", "future")
	d.register("old", "round")
	d.exec(`UPDATE queen.consumer_groups_metadata SET subscription_timestamp = now() + '1 h' WHERE consumer_group = 'future'`)
	d.commit(&round.Work{Segments: []store.PushSegment{d.segment("old", "p", 1)}})
	w := &round.Work{
		Segments: []store.PushSegment{d.segment("q", "a", 3), d.segment("q", "b", 1), d.segment("q", "unclaimed", 1)},
		Claims:   []*round.Claim{claim("old", "round", "missing", "p"), claim("q", "round", "b"), claim("q", "round", "a"), claim("q", "small", "a"), claim("q", "future", "a")},
	}
	for _, c := range w.Claims[1:] {
		c.OnlyPushes, c.Budget = true, 2
	}
	w.Claims[3].MaxBytes = 100
	d.exec(`CREATE FUNCTION queen.reject() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''updated''; END';
		CREATE TRIGGER reject BEFORE UPDATE ON queen.log_consumers FOR EACH ROW WHEN (OLD.created_at = now()) EXECUTE FUNCTION queen.reject()`)
	d.commit(w)
	d.exec(`DROP FUNCTION queen.reject CASCADE`)

	require.Len(t, w.Claims[0].Result.Claimed, 1)
	require.Equal(t, d.cursors("q", "list"), d.cursors("q", "small"), "a declined claim leaves an ordinary cursor")
	require.Empty(t, d.cursors("q", "future"))
	require.Equal(t, []round.Declined{round.ForCandidate, round.ForCandidate}, []round.Declined{w.Claims[3].Declined, w.Claims[4].Declined})
	for _, c := range w.Claims[1:3] {
		twin := c.Pop
		twin.Group = "list"
		want, err := d.PopList(t.Context(), "q", c.Partitions, false, twin)
		require.NoError(t, err)
		require.Len(t, want.Claimed, 1)
		require.Equal(t, want.Claimed, c.Result.Claimed)
	}
	require.Equal(t, d.cursors("q", "list"), d.cursors("q", "round"))
}

func TestOneTransactionAcksABatchAndClaimsThePushAfterIt(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.register("q", "g")
	w := d.commit(&round.Work{Segments: []store.PushSegment{d.segment("q", "new", 2)}, Claims: []*round.Claim{claim("q", "g", "new")}})
	require.Len(t, w.Claims[0].Result.Claimed, 1, "a new partition has its cursor at once")

	id := w.Verdicts[0].PartitionID
	w = d.commit(&round.Work{
		Segments: []store.PushSegment{d.segment("q", "new", 1)},
		Acks:     []store.AckRow{{PartitionID: id, Group: "g", Worker: "stranger", End: 1, Count: 2}, {PartitionID: id, Group: "g", Worker: "w", End: 1, Count: 2}},
		Claims:   []*round.Claim{claim("q", "g", "new")},
	})
	require.Equal(t, []store.BatchOutcome{{}, {Committed: true}}, w.Acked)
	require.Len(t, w.Claims[0].Result.Claimed, 1)
	require.EqualValues(t, 2, w.Claims[0].Result.Claimed[0].Segments[0].Base)
}

func TestAPushThatWouldBeRejectedDoesNotAbortItsRound(t *testing.T) {
	t.Parallel()
	const encrypt = `UPDATE queen.queues SET encryption_enabled = TRUE WHERE tenant_id = $1`
	const suspend = `INSERT INTO queen.suspended_tenants (tenant_id) VALUES ($1)`
	d, stored := newDatabase(t), func(err error) bool { return err == nil }
	for name, c := range map[string]struct {
		change, queue, partition string
		alone                    func(error) bool
	}{
		"suspended":                {suspend, "q", "p", sqlcall.Suspended},
		"suspended, new partition": {suspend, "q", "new", sqlcall.Suspended},
		"suspended, new queue":     {suspend, "new", "new", sqlcall.Suspended},
		"plaintext":                {encrypt, "q", "p", sqlcall.MustEncrypt},
		"plaintext, new partition": {encrypt, "q", "new", sqlcall.MustEncrypt},
		"queue being deleted":      {`UPDATE queen.queues SET tenant_id = queen.deleted_tenant_v1(), name = id WHERE tenant_id = $1`, "q", "p", stored},
		"queue deleted":            {`DELETE FROM queen.queues WHERE tenant_id = $1`, "q", "p", stored},
	} {
		// The round takes another path if it must create a partition for the other push.
		for _, other := range []string{"p", "new"} {
			queue := name + other
			d.register(queue, "g", "acking")
			first, bad := d.segment("q", "p", 1), d.segment(c.queue, c.partition, 1)
			first.Tenant = uuid.New()
			w := d.commit(&round.Work{Segments: []store.PushSegment{first, d.segment(queue, "p", 1)}, Claims: []*round.Claim{claim(queue, "acking", "p")}})
			if bad.Tenant = first.Tenant; c.partition == "p" {
				bad.PartitionID = w.Verdicts[0].PartitionID
			}
			d.exec(c.change, bad.Tenant)

			w = d.commit(&round.Work{
				Segments: []store.PushSegment{bad, d.segment(queue, other, 1)},
				Acks:     []store.AckRow{{PartitionID: w.Verdicts[1].PartitionID, Group: "acking", Worker: "w", Count: 1}},
				Claims:   []*round.Claim{claim(queue, "g", other)},
			})
			require.Equal(t, store.PushBusy, w.Verdicts[0].Status, queue)
			require.Equal(t, store.PushQueued, w.Verdicts[1].Status, queue)
			require.Equal(t, []store.BatchOutcome{{Committed: true}}, w.Acked, queue)
			require.Len(t, w.Claims[0].Result.Claimed, 1, queue)

			_, err := d.PushBundle(t.Context(), []store.PushSegment{bad}, store.WaitForLocks)
			require.True(t, c.alone(err), "%s: %v", queue, err)
		}
	}
	d.exec(`DO $$ BEGIN
		ASSERT NOT EXISTS (SELECT FROM queen.log_partitions WHERE last_offset < 0), 'a skipped push has created a partition';
		ASSERT NOT EXISTS (SELECT FROM queen.queues WHERE name = 'new'), 'a skipped push has created a queue';
	END $$`)
}

func TestARoundSkipsWhatIsLockedSuspendedOrLarge(t *testing.T) {
	t.Parallel()
	d, ids := newDatabase(t), map[string]uuid.UUID{}
	for _, q := range []string{"free", "partition", "cursor", "suspended", "large"} {
		d.register(q, "g", "acking")
		ids[q] = d.commit(&round.Work{Segments: []store.PushSegment{d.segment(q, "p", 3)}, Claims: []*round.Claim{claim(q, "acking", "p")}}).Verdicts[0].PartitionID
	}
	suspended, large := claim("suspended", "g", "p"), claim("large", "g", "p")
	suspended.Tenant, large.MaxBytes = uuid.New(), 1024
	d.exec(`UPDATE queen.consumer_groups_metadata SET tenant_id = $1 WHERE queue_id = (SELECT id FROM queen.queues WHERE name = 'suspended')`, suspended.Tenant)
	d.exec(`UPDATE queen.queues SET tenant_id = $1 WHERE name = 'suspended'`, suspended.Tenant)
	d.exec(`INSERT INTO queen.suspended_tenants (tenant_id) VALUES ($1)`, suspended.Tenant)
	d.hold(`SELECT FROM queen.log_partitions WHERE id = $1 FOR UPDATE`, ids["partition"])
	d.hold(`SELECT FROM queen.log_consumers WHERE partition_id = $1 FOR UPDATE`, ids["cursor"])

	w := &round.Work{
		Segments: []store.PushSegment{d.segment("partition", "p", 1), d.segment("free", "p", 1)},
		Claims:   []*round.Claim{claim("cursor", "g", "p"), suspended, large, claim("missing", "g", "p"), claim("free", "g", "p")},
	}
	for _, q := range []string{"cursor", "suspended", "free"} {
		w.Acks = append(w.Acks, store.AckRow{PartitionID: ids[q], Group: "acking", Worker: "w", End: 2, Count: 3})
	}
	d.commit(w)
	require.Equal(t, store.PushBusy, w.Verdicts[0].Status)
	require.Equal(t, store.PushQueued, w.Verdicts[1].Status)
	require.Equal(t, []store.BatchOutcome{{}, {}, {Committed: true}}, w.Acked)
	require.True(t, w.Claims[0].Result.States[0].Locked)
	for i, want := range []round.Declined{0, round.ForGroup, round.ForCandidate, round.ForGroup} {
		require.Equal(t, want, w.Claims[i].Declined, i)
		require.Empty(t, w.Claims[i].Result.Claimed, i)
	}
	require.Equal(t, 4, w.Claims[4].Result.Claimed[0].Messages())
}
