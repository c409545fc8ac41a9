package store_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

// schedule builds a schedule operation for queue q. Each element of rest starts with a comma.
func schedule(key string, delayMs int, rest ...string) string {
	return fmt.Sprintf(`{"op":"schedule","queue":"q","timerKey":%q,"delayMs":%d,"txn":"txn-%s","payload":%q%s}`,
		key, delayMs, key, base64.StdEncoding.EncodeToString([]byte(`{"key":"`+key+`"}`)), strings.Join(rest, ""))
}

func cancel(key string) string {
	return fmt.Sprintf(`{"op":"cancel","queue":"q","timerKey":%q,"txn":"asked"}`, key)
}

// timers runs operations for the default tenant and requires the call to succeed.
func (b *bench) timers(ops ...string) []element {
	b.t.Helper()
	out, err := b.store.TimersApply(b.t.Context(), store.DefaultTenant(), "", list(ops))
	require.NoError(b.t, err)
	return b.elements(out.Results, len(ops))
}

// statusesOf returns the status of each element.
func statusesOf(elements []element) []any {
	var out []any
	for _, e := range elements {
		out = append(out, e["status"])
	}
	return out
}

// claim claims up to rows due timers.
func (b *bench) claim(rows int) []store.ClaimedTimer {
	b.t.Helper()
	claimed, err := b.store.TimersClaim(b.t.Context(), store.TimerClaim{Shards: store.Shards(0), Lease: time.Minute, Rows: rows})
	require.NoError(b.t, err)
	return claimed
}

// backlog inserts n due timers a few microseconds apart. Their due order differs from both key
// order and table order.
func (b *bench) backlog(n int) {
	b.t.Helper()
	b.exec(`INSERT INTO queen.log_timers (queue, timer_key, deliver_at, txn, message_id, payload)
		SELECT 'q', 'k' || g, now() - INTERVAL '1 minute' + hashint8(g) * INTERVAL '1 us' / 1000, 't', gen_random_uuid(), ''
		FROM generate_series(1, $1::int) AS g`, n)
}

// spread moves the timers to n partitions.
func (b *bench) spread(n int) {
	b.t.Helper()
	b.exec(`UPDATE queen.log_timers SET "partition" = 'p' || abs(hashtext(timer_key) % $1)`, n)
}

// instants returns the keys of the timers between two positions in delivery order.
func (b *bench) instants(from, to int) []string {
	b.t.Helper()
	var text string
	b.one([]any{&text}, `SELECT string_agg(t.timer_key, ' ' ORDER BY t.deliver_at, t.message_id) FROM queen.log_timers AS t`)
	return strings.Fields(text)[from:to]
}

// bundled groups claimed timers into one segment per partition, as a sweeper does. Each blob lists
// its keys.
func bundled(claimed []store.ClaimedTimer) []store.FireSegment {
	var segs []store.FireSegment
	at := map[[3]string]int{}
	for _, c := range claimed {
		partition := [3]string{c.Tenant.String(), c.Queue, c.Partition}
		i, ok := at[partition]
		if !ok {
			i = len(segs)
			at[partition] = i
			segs = append(segs, store.FireSegment{Tenant: c.Tenant, Queue: c.Queue, Partition: c.Partition})
		}
		s := &segs[i]
		s.Keys, s.Tokens = append(s.Keys, c.Key), append(s.Tokens, c.Token)
		s.Hashes = append(s.Hashes, hash(uint64(len(c.Txn)))...)
		s.Blob = fmt.Appendf(s.Blob, "%s;", c.Key)
	}
	return segs
}

func (b *bench) fire(segs ...store.FireSegment) []store.FireVerdict {
	b.t.Helper()
	results, err := b.store.TimersFire(b.t.Context(), segs)
	require.NoError(b.t, err)
	require.Len(b.t, results, len(segs))
	return results
}

// fail releases claimed timers as failed.
func (b *bench) fail(f store.TimerFailure, claimed ...store.ClaimedTimer) store.TimersFailed {
	b.t.Helper()
	out, err := b.store.TimersFail(b.t.Context(), heldOf(claimed), f)
	require.NoError(b.t, err)
	return out
}

func heldOf(claimed []store.ClaimedTimer) []store.HeldTimer {
	var out []store.HeldTimer
	for _, c := range claimed {
		out = append(out, store.HeldTimer{TimerKey: c.TimerKey, Token: c.Token})
	}
	return out
}

// delivered returns the keys of the frames in the log, by partition.
func (b *bench) delivered() []string {
	b.t.Helper()
	var text string
	b.one([]any{&text}, `SELECT COALESCE(string_agg(convert_from(s.blob, 'UTF8'), '' ORDER BY s.partition_id, s.base_offset), '') FROM queen.log_segments s`)
	if text == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(text, ";"), ";")
}

// timerDump returns the contents of the table.
func (b *bench) timerDump() (text string) {
	b.t.Helper()
	b.one([]any{&text}, `SELECT COALESCE(jsonb_agg(to_jsonb(t) ORDER BY tenant_id, queue, timer_key), '[]')::text FROM queen.log_timers t`)
	return text
}

// timerKeys returns the keys of claimed timers.
func timerKeys(claimed []store.ClaimedTimer) []string {
	var out []string
	for _, c := range claimed {
		out = append(out, c.Key)
	}
	return out
}

// due calls TimersDue.
func (b *bench) due(limit int) store.TimersDue {
	b.t.Helper()
	due, err := b.store.TimersDue(b.t.Context(), store.Shards(0), limit)
	require.NoError(b.t, err)
	return due
}

func (b *bench) peek(key string) map[string]any {
	b.t.Helper()
	doc, err := b.store.TimerPeek(b.t.Context(), store.DefaultTenant(), "q", key)
	require.NoError(b.t, err)
	return object(b.t, doc)
}

// applyTimers is like timers but returns errors, for use in goroutines.
func (b *bench) applyTimers(ctx context.Context, ops ...string) ([]element, error) {
	out, err := b.store.TimersApply(ctx, store.DefaultTenant(), "", list(ops))
	if err != nil {
		return nil, err
	}
	var all []element
	return all, json.Unmarshal(out.Results, &all)
}

// lapse expires all leases.
func (b *bench) lapse() {
	b.t.Helper()
	b.exec(`UPDATE queen.log_timers SET claimed_until = now() - INTERVAL '1 ms' WHERE claim_token IS NOT NULL`)
}

var someTenant = uuid.MustParse("00000000-0000-0000-0000-0000000000aa")
