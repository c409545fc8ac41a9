package e2e_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestStreamStateFilters(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 1)
	var long string // random, so that the index cannot compress it
	for len(long) < 2048 {
		long += rand.Text()
	}
	long = "z" + long[:2047]
	s.write(t,
		upsertOp("a\x1f1", members{"windowEnd": 1000}), upsertOp("a\x1f2", members{"windowEnd": 2000.5}), upsertOp("B", members{"windowEnd": "1"}),
		upsertOp("a%", 1), upsertOp("a%", json.RawMessage("12345678901234567890123")), upsertOp("a_", nil), members{"type": "Upsert", "key": "__wm__", "value": members{}},
		upsertOp("gone", 1), deleteOp("gone"), deleteOp(long), upsertOp(long, 1))

	all := []string{"B", "__wm__", "a\x1f1", "a\x1f2", "a%", "a_", long}
	for _, c := range []struct {
		filter members
		want   []string
	}{
		{members{"keys": nil}, all},
		{members{"keys": []string{}, "key_prefix": ""}, all},
		{members{"keys": []string{long, "B", "B", "missing"}}, []string{"B", long}},
		{members{"key_prefix": "a\x1f"}, all[2:4]},
		{members{"key_prefix": "a%"}, []string{"a%"}},
		{members{"key_prefix": "a_"}, []string{"a_"}},
		{members{"ripe_at_or_before": 2000}, all[2:3]},
		{members{"ripe_at_or_before": 2000.5, "key_prefix": "a", "keys": []string{"a\x1f2", "B"}}, all[3:4]},
		{members{"ripe_at_or_before": 0}, nil},
		{members{"query_id": uuid.NewString()}, nil},
	} {
		require.Equal(t, c.want, s.keys(t, c.filter), c.filter)
	}
	var values []string
	for _, row := range s.state(t, members{"keys": []string{"__wm__", "a%", "a_"}}) {
		values = append(values, string(row.Value))
	}
	require.Equal(t, []string{"{}", "12345678901234567890123", "null"}, values)

	s.b.PushEach(t, s.source, "other", 1)
	require.Empty(t, s.state(t, members{"partition_id": s.b.DB.PartitionID(t, s.source, "other")}))
}

func (s *streamQuery) requireTooLarge(t *testing.T, path string, more members) {
	t.Helper()
	requireMember(t, s.b.Post(t, path, s.body(t, more)), http.StatusRequestEntityTooLarge, "error", "state_too_large")
}

// PostgreSQL writes numbers in full, so a small request can exceed the limit.
func TestStreamStateIsLimited(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 1)
	s.requireTooLarge(t, cyclePath, members{"state_ops": []members{upsertOp("k", json.RawMessage(arrayOf("1e100000", 200)))}})
	require.Empty(t, s.state(t, nil))

	for _, key := range []string{"k", "l"} {
		s.write(t, upsertOp(key, json.RawMessage(arrayOf("1e100000", 85))))
	}
	s.write(t, upsertOp("more", 1))
	s.requireTooLarge(t, stateGetPath, nil)
	require.Equal(t, []string{"more"}, s.keys(t, members{"key_prefix": "m"}))
}

func TestStreamStateLimitIsExact(t *testing.T) {
	longtest.Skip(t)
	t.Parallel()
	const limit = 16 << 20
	s := newStream(t, harness.Shared(t), 1)
	largest := strings.Repeat("x", limit-len(`k""`))
	s.requireTooLarge(t, cyclePath, members{"state_ops": []members{upsertOp("k", largest+"x")}})
	// PostgreSQL writes a space after each comma.
	s.requireTooLarge(t, cyclePath, members{"state_ops": []members{upsertOp("k", []any{largest[4:], 1})}})
	require.Empty(t, s.state(t, nil))

	s.write(t, upsertOp("k", largest))
	require.Len(t, s.state(t, nil)[0].Value, limit-1)
	s.write(t, upsertOp("more", 1))
	s.requireTooLarge(t, stateGetPath, nil)
}

type listedQuery struct {
	Name  string
	Rows  int `json:"state_rows"`
	Bytes int `json:"state_bytes"`
}

// listed returns the queries whose names begin with the name of the stream's source, one per page.
func (s *streamQuery) listed(t *testing.T) (all []listedQuery) {
	t.Helper()
	for after := s.source; after != ""; {
		var page struct {
			Queries []listedQuery
			Next    string
		}
		s.b.Get(t, queriesPath+"?limit=1&after="+url.QueryEscape(after)).Into(t, &page)
		if len(page.Queries) == 0 || !strings.HasPrefix(page.Queries[0].Name, s.source) {
			break
		}
		require.Len(t, page.Queries, 1)
		all, after = append(all, page.Queries...), page.Next
	}
	return all
}

func TestStreamQueryIsRegisteredResetListedAndDeleted(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 1)
	register := func(name, hash string, reset bool) harness.Response {
		return s.b.Post(t, queriesPath, mustJSON(t, members{"name": name, "source_queue": s.source, "sink_queue": s.sink, "config_hash": hash, "reset": reset}))
	}
	requireRegistered := func(hash string, reset, wasReset bool) {
		t.Helper()
		require.JSONEq(t, fmt.Sprintf(`{"success":true,"query_id":%q,"name":%q,"config_hash":%q,"fresh":false,"reset":%t}`, s.id, s.name, hash, wasReset),
			string(register(s.name, hash, reset).Body))
	}
	s.write(t, upsertOp("key", "value"))
	requireRegistered("one", true, false)
	res := register(s.name, "two", false)
	require.Equal(t, http.StatusConflict, res.Status)
	require.Contains(t, res.Object(t)["error"], "config_hash mismatch")
	require.Equal(t, true, register(s.name+"2", "one", false).Object(t)["fresh"])
	require.Equal(t, []listedQuery{{s.name, 1, 10}, {s.name + "2", 0, 0}}, s.listed(t))

	// One transaction deletes 50,000 rows.
	fill := func() {
		s.b.DB.Exec(t, `INSERT INTO queen_streams.state (query_id, partition_id, key, value) SELECT $1, $2, i, '1' FROM generate_series(1, $3::int) AS i`,
			s.id, s.partitionID, longtest.Pick(50_001, 2_000_000))
	}
	if longtest.Enabled() {
		fill()
		require.Equal(t, http.StatusRequestEntityTooLarge, s.b.Post(t, stateGetPath, s.body(t, nil)).Status)
	}
	requireRegistered("two", true, true)
	require.Equal(t, listedQuery{s.name, 0, 0}, s.listed(t)[0])

	// A deletion that was interrupted leaves no usable state, and the next registration removes the rest.
	fill()
	s.b.DB.Exec(t, `SELECT queen.streams_delete_query_v1($1, $2)`, s.name, harness.Tenant())
	require.Positive(t, s.listed(t)[0].Rows)
	require.Empty(t, s.state(t, nil))
	require.Equal(t, "query is being reset or deleted", s.cycle(t, members{}).Error)
	requireRegistered("two", false, true)

	s.write(t, upsertOp("key", 1))
	fill()
	for _, existed := range []bool{true, false} {
		require.Equal(t, existed, s.b.Delete(t, queriesPath+"/"+url.PathEscape(s.name)).Object(t)["deleted"])
	}
	require.Equal(t, []listedQuery{{s.name + "2", 0, 0}}, s.listed(t))
	require.Zero(t, harness.Value[int](t, s.b.DB, `SELECT count(*) FROM queen_streams.state WHERE query_id = $1`, s.id))
}
