package procedures_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// A broker of the previous release tries these three in turn, so each must leave to the next what it cannot report.
func TestThePreviousReleaseCommitsWholeBatches(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	groups := []string{"plain", "conflated", "foreign", "partial"}
	for _, g := range groups {
		b.leased(pid, g, "w", 0, 4)
	}
	b.Exec(`UPDATE queen.log_consumers SET conflated = TRUE WHERE consumer_group = 'conflated'`)
	const rows = `array_fill($1::uuid, '{4}'), $2, '{4,4,0,0}', '{w,w,w,w}', '{4,1,4,2}'`
	whole, part := slices.Concat(split([]uint64{1, 2, 3, 4})...), slices.Concat(hash(1), hash(2))

	var committed []int
	b.One([]any{&committed}, `SELECT queen.log_ack_round_v1(`+rows+`, $3)`, pid, groups, [][]byte{nil, nil, part, part})
	require.Equal(t, []int{1}, committed)

	var reasons []*string
	var skipped []*int64
	b.One([]any{&reasons, &skipped}, `SELECT * FROM queen.log_ack_multi_v2(`+rows+`, TRUE, FALSE, $3)`, pid, groups, [][]byte{nil, nil, whole, part})
	require.Equal(t, []*string{ptr("invalid or expired lease"), nil, nil, ptr("not the leased batch")}, reasons)
	require.Equal(t, []*int64{nil, ptr(int64(3)), nil, nil}, skipped)

	const completed = `SELECT queen.log_ack_completed_v2($1, 'partial', 'w', $2, $3, NULL, NULL)`
	require.Equal(t, map[string]any{"ok": true, "acked": 2.0, "off": 2.0, "released": false}, b.resultOf(completed, pid, part, 2))
	require.Equal(t, map[string]any{"ok": true, "acked": 2.0, "off": 4.0, "released": true}, b.resultOf(completed, pid, whole[32:], nil))
	for _, g := range groups {
		require.Equal(t, finished(4, 14), b.state(pid, g), g)
	}
}

// A broker of the previous release sends its sinks as JSON, and packs the offset and the digests of an ack into its hash.
func TestThePreviousReleaseCommitsCycles(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, group, "w", 0, 7)
	var query uuid.UUID
	b.One([]any{&query}, `INSERT INTO queen_streams.queries (name, source_queue, config_hash) VALUES ('s', 'q', 'h') RETURNING id`)
	var sink uint64
	cycle := func(packed ...[]byte) map[string]any {
		sink++
		return b.resultOf(`SELECT queen.log_streams_cycle_v1($1) #> '{0,result}'`, []map[string]any{{
			"query_id": query, "partition_id": pid, "consumer_group": group, "worker": "w", "release_lease": false,
			"ack":           map[string]any{"ok": true, "count": 1, "hashB64": slices.Concat(packed...)},
			"sink_segments": []map[string]any{{"queue": "out", "count": 1, "hashesB64": hash(sink), "blobB64": []byte("x")}},
		}})
	}
	absent := bytes.Repeat([]byte{0xff}, 8)
	offset := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	digests := bytes.Repeat([]byte("digest.."), 10) // more than one line of base64
	for _, c := range []struct {
		packed    [][]byte
		rejection any
		committed int64
	}{
		{[][]byte{hash(2)}, nil, 2},
		{[][]byte{hash(4), absent}, nil, 4},
		{[][]byte{hash(5), offset(6)}, "invalid_offset", 4},
		{[][]byte{absent, absent, offset(5)}, nil, 5},
		{[][]byte{absent, absent, absent, digests}, nil, 6},
		{[][]byte{absent, absent, absent, digests}, "already_committed", 6},
	} {
		got := cycle(c.packed...)
		require.Equal(t, c.rejection, got["ack_code"], got)
		require.Equal(t, c.committed, b.state(pid, group).Committed)
		require.Subset(t, got["push_results"].([]any)[0], map[string]any{"status": "queued", "queue": "out", "partition": "Default"})
	}
	require.EqualValues(t, 4, b.Count(`SELECT count(*) FROM queen.log_segments WHERE blob = 'x'`))
}

func TestThePreviousReleaseLimitsItsWaitForACursor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, group, "w", 0, 4)
	defer b.locked(pid, group)()
	request := fmt.Sprintf(`{"acks":[{"partitionId":%q,"group":"g","uptoOff":4}]}`, pid)
	err := b.scan(t.Context(), `SELECT queen.log_transaction_wire_v1($1) FROM queen.log_await_cursors_v1($2, '{}', '{}', 10)`,
		[]any{request, store.DefaultTenant()}, new(any))
	require.True(t, sqlcall.Locked(err), err)
}
