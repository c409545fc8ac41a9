package procedures_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// modelOp is a generated operation that may share a statement with others.
type modelOp struct {
	key  string
	op   string
	rest string // CURRENT is replaced by the key's current version
}

func modelOps() *rapid.Generator[modelOp] {
	return rapid.Custom(func(t *rapid.T) modelOp {
		o := modelOp{key: fmt.Sprintf("k%d", rapid.IntRange(0, 7).Draw(t, "key"))}
		o.op = rapid.SampledFrom([]string{"get", "put", "put", "putIfAbsent", "delete", "incr", "incr", "incr"}).Draw(t, "op")
		value := rapid.SampledFrom([]string{`1`, `-2.50`, `"text"`, `null`, `{"a":1}`}).Draw(t, "value")
		expiry := rapid.SampledFrom([]string{`"forever":true`, `"ttlSeconds":3600`}).Draw(t, "expiry")
		expect := rapid.SampledFrom([]string{``, ``, `,"expect":0`, `,"expect":CURRENT`, `,"expect":900000000`}).Draw(t, "expect")
		switch o.op {
		case "put":
			o.rest = `"value":` + value + `,` + expiry + expect
		case "putIfAbsent":
			o.rest = `"value":` + value + `,` + expiry
		case "delete":
			o.rest = strings.TrimPrefix(expect, ",")
		case "incr":
			o.rest = `"delta":` + rapid.SampledFrom([]string{`1`, `-1`, `0.50`, `100`}).Draw(t, "delta") + `,` + expiry +
				rapid.SampledFrom([]string{``, ``, `,"max":5`, `,"min":0`, `,"min":-1,"max":2`}).Draw(t, "bounds")
		}
		return o
	})
}

// text renders the operation as JSON for the given current version.
func (o modelOp) text(version int64) string {
	out := fmt.Sprintf(`{"op":%q,"ns":"n","key":%q`, o.op, o.key)
	if o.rest != "" {
		out += "," + strings.ReplaceAll(o.rest, "CURRENT", fmt.Sprint(version))
	}
	return out + "}"
}

// A call with many operations has the same effect as running them one by one in key order.
func TestKVBatchMatchesSingleOperations(t *testing.T) {
	t.Parallel()
	b := setup(t)
	together, alone := uuid.UUID{15: 2}, uuid.UUID{15: 3}
	rapid.Check(t, func(r *rapid.T) {
		b.Exec(`DELETE FROM queen.kv`)
		b.Exec(`INSERT INTO queen.kv (tenant_id, namespace, key, value, version, expires_at)
			SELECT t, 'n', k, v::jsonb, 5000000000 + row_number() OVER (), CASE WHEN k IN ('k3', 'k4') THEN now() - INTERVAL '1 hour' END
			FROM unnest(ARRAY[$1, $2]::uuid[]) AS t, unnest(ARRAY['k1', 'k2', 'k3', 'k4'], ARRAY['5', '"x"', '7', '"dead"']) AS x (k, v)`, together, alone)
		var ops []modelOp
		written := map[string]bool{}
		for _, o := range rapid.SliceOfN(modelOps(), 2, 14).Draw(r, "ops") {
			if o.op != "get" && written[o.key] {
				o.op, o.rest = "get", ""
			}
			written[o.key] = written[o.key] || o.op != "get"
			ops = append(ops, o)
		}
		versions := b.versions(together)
		texts := make([]string, len(ops))
		for i, o := range ops {
			texts[i] = o.text(versions[o.key])
		}
		call := b.store.KVApply
		if rapid.Bool().Draw(r, "of several callers") {
			call = b.store.KVTogether
		}
		out, err := call(t.Context(), together, list(texts))
		require.NoError(r, err)
		got := b.elements(out, len(ops))

		order := make([]int, len(ops))
		for i := range order {
			order[i] = i
		}
		slices.SortStableFunc(order, func(x, y int) int { return strings.Compare(ops[x].key, ops[y].key) })
		versions = b.versions(alone)
		for _, i := range order {
			out, err := b.store.KVApply(t.Context(), alone, list([]string{ops[i].text(versions[ops[i].key])}))
			require.NoError(r, err)
			want := b.elements(out, 1)[0]
			require.Equal(r, want["version"] == 0., got[i]["version"] == 0., "%v", texts[i])
			require.Equal(r, float64(i), got[i]["index"])
			require.Equal(r, want.without("index", "version", "updatedAt", "expiresAt"), got[i].without("index", "version", "updatedAt", "expiresAt"), "%v of %v", texts[i], texts)
			require.Equal(r, want["expiresAt"] == nil, got[i]["expiresAt"] == nil, "%v", texts[i])
		}
		require.Equal(r, b.rows(alone), b.rows(together), "%v", texts)
		require.Zero(r, b.Count(`SELECT count(*) - count(DISTINCT version) FROM queen.kv WHERE tenant_id = $1`, together))
	})
}

// versions returns the version of each of a tenant's keys.
func (b *bench) versions(tenant uuid.UUID) map[string]int64 {
	b.t.Helper()
	out := map[string]int64{}
	var doc []byte
	b.One([]any{&doc}, `SELECT COALESCE(jsonb_object_agg(key, version), '{}') FROM queen.kv WHERE tenant_id = $1`, tenant)
	require.NoError(b.t, json.Unmarshal(doc, &out))
	return out
}

// rows returns a tenant's rows without the columns that differ between any two writes.
func (b *bench) rows(tenant uuid.UUID) string {
	b.t.Helper()
	var text string
	b.One([]any{&text}, `SELECT COALESCE(jsonb_agg(jsonb_build_array(key, value, expires_at IS NULL, expires_at > now(), created_at > now() - INTERVAL '1 minute') ORDER BY key), '[]')::text
		FROM queen.kv WHERE tenant_id = $1`, tenant)
	return text
}

// Writes that share a statement still lock their keys one by one in key order.
func TestKVSharedStatementLocksInKeyOrder(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.kv(put("a", `"value":1,"forever":true`), put("m", `"value":1,"forever":true`), put("z", `"value":1,"forever":true`))
	var group errgroup.Group
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		_, err := tx.Exec(ctx, `SELECT FROM queen.kv WHERE key = 'm' FOR UPDATE`)
		require.NoError(t, err)
		group.Go(func() error { // the broker's call would release its locks after a short wait
			ops := list([]string{incr("z", `"delta":1`), incr("m", `"delta":1`), incr("a", `"delta":1`), incr("b", `"delta":1`)})
			return b.Try(`SELECT queen.kv_apply_v1($1, $2)`, []byte(ops), store.DefaultTenant())
		})
		require.NoError(t, sqltest.WaitUntilBlocked(ctx, tx, 1))
		require.NoError(t, b.Try(`SELECT FROM queen.kv WHERE key = 'z' FOR UPDATE NOWAIT`), "it waits for m and does not hold z")
		require.Equal(t, "55P03", sqltest.SQLState(t, b.Try(`SELECT FROM queen.kv WHERE key = 'a' FOR UPDATE NOWAIT`)))
	})
	require.NoError(t, group.Wait())
}

// KVTogether gives up on a locked row and then writes nothing.
func TestKVTogetherGivesUpOnLockedKey(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.kv(put("m", `"value":1,"forever":true`))
	ops := list([]string{incr("a", `"delta":1`), incr("m", `"delta":1`)})
	b.Inside(`SELECT FROM queen.kv WHERE key = 'm' FOR UPDATE`, func() {
		_, err := b.store.KVTogether(t.Context(), store.DefaultTenant(), ops)
		require.Equal(t, "55P03", sqltest.SQLState(t, err))
		require.False(t, sqlcall.Ambiguous(err))
	})
	require.Equal(t, []any{false, 1.}, []any{b.kv(getOp("a"))[0]["found"], b.kv(getOp("m"))[0]["value"]})
	_, err := b.store.KVTogether(t.Context(), store.DefaultTenant(), ops)
	require.NoError(t, err)
	require.Equal(t, []any{1., 2.}, []any{b.kv(getOp("a"))[0]["value"], b.kv(getOp("m"))[0]["value"]})
}

// A failed required write aborts the call even when it shares a statement with others.
func TestKVRequiredWriteInSharedStatement(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.kv(put("b", `"value":"x","forever":true`))
	before := b.kvDump()
	for _, op := range []string{
		incr("b", `"delta":1,"required":true`), `{"op":"putIfAbsent","ns":"n","key":"b","value":1,"forever":true,"required":true}`,
	} {
		_, err := b.apply(incr("a", `"delta":1`), op, incr("c", `"delta":1`))
		var lost *store.KVPreconditionError
		require.ErrorAs(t, err, &lost, op)
		require.Equal(t, 1, lost.Index)
		require.Equal(t, before, b.kvDump())
	}
}
