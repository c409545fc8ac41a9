package timers

import (
	"encoding/base64"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
	"github.com/queenmq/queen/services/sweeper/internal/staging"
)

// bench is a test database with the announcements of its sweepers.
type bench struct {
	*sqltest.Bench
	calls  Database
	staged staging.Database

	mu        sync.Mutex // protects announced
	announced map[string]int
}

func setup(t *testing.T) *bench {
	t.Helper()
	b := sqltest.New(t)
	return &bench{Bench: b, calls: Database{b.DB}, staged: staging.Database{DB: b.DB}, announced: map[string]int{}}
}

// schedule builds a schedule operation for queue q. Each element of rest starts with a comma.
func schedule(key string, delayMs int, rest ...string) string {
	return fmt.Sprintf(`{"op":"schedule","queue":"q","timerKey":%q,"delayMs":%d,"txn":"txn-%s","payload":%q%s}`,
		key, delayMs, key, base64.StdEncoding.EncodeToString([]byte(`{"key":"`+key+`"}`)), strings.Join(rest, ""))
}

func cancel(key string) string {
	return fmt.Sprintf(`{"op":"cancel","queue":"q","timerKey":%q,"txn":"asked"}`, key)
}

// timers runs operations for the default tenant and returns their results.
func (b *bench) timers(ops ...string) []map[string]any {
	b.T.Helper()
	results, err := b.applyTimers(ops...)
	require.NoError(b.T, err)
	require.Len(b.T, results, len(ops))
	return results
}

// applyTimers is like timers but returns errors, for use in goroutines.
func (b *bench) applyTimers(ops ...string) (results []map[string]any, err error) {
	err = sqlcall.ForAll(b.DB).Row(b.T.Context(), "test", `SELECT queen.log_timers_apply_v1($1, $2)`,
		[]any{"[" + strings.Join(ops, ",") + "]", store.DefaultTenant()}, &results)
	return results, err
}

func (b *bench) peek(key string) map[string]any {
	b.T.Helper()
	return b.Document(`SELECT queen.log_timers_peek_v1($1, 'q', $2)`, store.DefaultTenant(), key)
}

// deadLetter dead-letters several timers in one call, and returns how many it archived and skipped.
func (b *bench) deadLetter(minAttempts int, timers ...TimerKey) (counts [2]int, err error) {
	var tenants []uuid.UUID
	var queues, keys []string
	for _, k := range timers {
		tenants, queues, keys = append(tenants, k.Tenant), append(queues, k.Queue), append(keys, k.Key)
	}
	err = sqlcall.ForAll(b.DB).Row(b.T.Context(), "test", `SELECT (r ->> 'archived')::int, (r ->> 'skipped')::int
		FROM queen.log_timers_dlq_v1($1, $2, $3, array_fill('1'::jsonb, ARRAY[$4::int]), $3, $5) AS r`,
		[]any{tenants, queues, keys, len(keys), minAttempts}, &counts[0], &counts[1])
	return counts, err
}

// claim claims up to rows due timers.
func (b *bench) claim(rows int) []ClaimedTimer {
	b.T.Helper()
	claimed, err := b.calls.TimersClaim(b.T.Context(), TimerClaim{Shards: sharding.From(0), Lease: time.Minute, Rows: rows})
	require.NoError(b.T, err)
	return claimed
}

// backlog inserts n due timers a few microseconds apart. Their due order differs from both key
// order and table order.
func (b *bench) backlog(n int) {
	b.T.Helper()
	b.Exec(`INSERT INTO queen.log_timers (queue, timer_key, deliver_at, txn, message_id, payload)
		SELECT 'q', 'k' || g, now() - INTERVAL '1 minute' + hashint8(g) * INTERVAL '1 us' / 1000, 't', gen_random_uuid(), ''
		FROM generate_series(1, $1::int) AS g`, n)
}

// spread moves the timers to n partitions.
func (b *bench) spread(n int) {
	b.T.Helper()
	b.Exec(`UPDATE queen.log_timers SET "partition" = 'p' || abs(hashtext(timer_key) % $1)`, n)
}

// instants returns the keys of the timers between two positions in delivery order.
func (b *bench) instants(from, to int) []string {
	b.T.Helper()
	var text string
	b.One([]any{&text}, `SELECT string_agg(t.timer_key, ' ' ORDER BY t.deliver_at, t.message_id) FROM queen.log_timers AS t`)
	return strings.Fields(text)[from:to]
}

// bundled groups claimed timers into one segment per partition, as a sweeper does. Each blob lists
// its keys.
func bundled(claimed []ClaimedTimer) []FireSegment {
	var segs []FireSegment
	at := map[[3]string]int{}
	for _, c := range claimed {
		partition := [3]string{c.Tenant.String(), c.Queue, c.Partition}
		i, ok := at[partition]
		if !ok {
			i = len(segs)
			at[partition] = i
			segs = append(segs, FireSegment{Tenant: c.Tenant, Queue: c.Queue, Partition: c.Partition})
		}
		s := &segs[i]
		s.Keys, s.Tokens = append(s.Keys, c.Key), append(s.Tokens, c.Token)
		s.Hashes = append(s.Hashes, c.MessageID[:]...)
		s.Blob = fmt.Appendf(s.Blob, "%s;", c.Key)
	}
	return segs
}

func (b *bench) fire(segs ...FireSegment) []FireResult {
	b.T.Helper()
	results, err := b.calls.TimersFire(b.T.Context(), segs)
	require.NoError(b.T, err)
	require.Len(b.T, results, len(segs))
	return results
}

// fail releases claimed timers as failed.
func (b *bench) fail(f TimerFailure, claimed ...ClaimedTimer) Failed {
	b.T.Helper()
	out, err := b.calls.TimersFail(b.T.Context(), heldOf(claimed), f)
	require.NoError(b.T, err)
	return out
}

func heldOf(claimed []ClaimedTimer) []HeldTimer {
	var out []HeldTimer
	for _, c := range claimed {
		out = append(out, HeldTimer{TimerKey: c.TimerKey, Token: c.Token})
	}
	return out
}

// delivered returns the keys of the frames in the log, by partition.
func (b *bench) delivered() []string {
	b.T.Helper()
	var text string
	b.One([]any{&text}, `SELECT COALESCE(string_agg(convert_from(s.blob, 'UTF8'), '' ORDER BY s.partition_id, s.base_offset), '') FROM queen.log_segments s`)
	if text == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(text, ";"), ";")
}

// timerKeys returns the keys of claimed timers.
func timerKeys(claimed []ClaimedTimer) []string {
	var out []string
	for _, c := range claimed {
		out = append(out, c.Key)
	}
	return out
}

// due calls TimersDue.
func (b *bench) due(limit int) Due {
	b.T.Helper()
	due, err := b.calls.TimersDue(b.T.Context(), sharding.From(0), limit)
	require.NoError(b.T, err)
	return due
}

// lapse expires all leases.
func (b *bench) lapse() {
	b.T.Helper()
	b.Exec(`UPDATE queen.log_timers SET claimed_until = now() - INTERVAL '1 ms' WHERE claim_token IS NOT NULL`)
}

// timerDump returns the contents of the table.
func (b *bench) timerDump() (text string) {
	b.T.Helper()
	b.One([]any{&text}, `SELECT COALESCE(jsonb_agg(to_jsonb(t) ORDER BY tenant_id, queue, timer_key), '[]')::text FROM queen.log_timers t`)
	return text
}

var someTenant = uuid.MustParse("00000000-0000-0000-0000-0000000000aa")
