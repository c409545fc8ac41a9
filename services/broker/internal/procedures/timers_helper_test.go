package procedures_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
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

// timerDump returns the contents of the table.
func (b *bench) timerDump() (text string) {
	b.t.Helper()
	b.One([]any{&text}, `SELECT COALESCE(jsonb_agg(to_jsonb(t) ORDER BY tenant_id, queue, timer_key), '[]')::text FROM queen.log_timers t`)
	return text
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

var someTenant = uuid.MustParse("00000000-0000-0000-0000-0000000000aa")

// claimedTimer is a timer that a sweeper holds.
type claimedTimer struct {
	tenant                uuid.UUID
	queue, key, partition string
	token                 uuid.UUID
}

// claimTimers claims up to rows due timers, as a sweeper does.
func (b *bench) claimTimers(ctx context.Context, lease time.Duration, rows int) ([]claimedTimer, error) {
	scan := func(row pgx.CollectableRow) (c claimedTimer, err error) {
		return c, row.Scan(&c.tenant, &c.queue, &c.key, &c.partition, &c.token)
	}
	return sqlcall.Collect(ctx, sqlcall.ForAll(b.db), scan, "test", `SELECT r_tenant, r_queue, r_timer_key, r_partition, r_token
		FROM queen.log_timers_claim_v2(ARRAY(SELECT generate_series(0, 63)::smallint), NULL, $1, $2)`, lease.Milliseconds(), rows)
}

func (b *bench) claim(rows int) []claimedTimer {
	b.t.Helper()
	claimed, err := b.claimTimers(b.t.Context(), time.Minute, rows)
	require.NoError(b.t, err)
	return claimed
}

// fireTimers fires claimed timers in one call, with one segment for each partition, and returns the number of stored segments.
func (b *bench) fireTimers(ctx context.Context, claimed []claimedTimer) (fired int, err error) {
	var (
		segments                 []claimedTimer // the first timer of each
		tenants, tokens          []uuid.UUID
		queues, partitions, keys []string
		counts, segmentOf        []int
		hashes                   [][]byte
	)
	for _, c := range claimed {
		i := slices.IndexFunc(segments, func(s claimedTimer) bool {
			return s.tenant == c.tenant && s.queue == c.queue && s.partition == c.partition
		})
		if i < 0 {
			i, segments = len(segments), append(segments, c)
			tenants, queues, partitions = append(tenants, c.tenant), append(queues, c.queue), append(partitions, c.partition)
			counts, hashes = append(counts, 0), append(hashes, nil)
		}
		counts[i], hashes[i] = counts[i]+1, append(hashes[i], hash(1)...)
		keys, tokens, segmentOf = append(keys, c.key), append(tokens, c.token), append(segmentOf, i+1)
	}
	err = b.scan(ctx, `SELECT count(*) FROM jsonb_array_elements(queen.log_timers_fire_v1($1, $2, $3, $4, $5, $5, $6, $7, $8)) AS r
		WHERE r ->> 'result' = 'fired'`, []any{tenants, queues, partitions, counts, hashes, keys, segmentOf, tokens}, &fired)
	return fired, err
}

// deadLetterTimers fails claimed timers in one call, and dead-letters them in another.
func (b *bench) deadLetterTimers(ctx context.Context, claimed []claimedTimer) error {
	var tenants, tokens []uuid.UUID
	var queues, keys []string
	for _, c := range claimed {
		tenants, queues, keys, tokens = append(tenants, c.tenant), append(queues, c.queue), append(keys, c.key), append(tokens, c.token)
	}
	if err := b.scan(ctx, `SELECT FROM queen.log_timers_fail_v1($1, $2, $3, $4, 0, '', TRUE, 1)`, []any{tenants, queues, keys, tokens}); err != nil {
		return err
	}
	return b.scan(ctx, `SELECT FROM queen.log_timers_dlq_v1($1, $2, $3, array_fill('1'::jsonb, ARRAY[$4::int]), $3, 1)`, []any{tenants, queues, keys, len(keys)})
}
