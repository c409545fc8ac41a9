package procedures_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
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
	b.exec(`UPDATE queen.log_consumers SET conflated = TRUE WHERE consumer_group = 'conflated'`)
	const rows = `array_fill($1::uuid, '{4}'), $2, '{4,4,0,0}', '{w,w,w,w}', '{4,1,4,2}'`
	whole, part := slices.Concat(split([]uint64{1, 2, 3, 4})...), slices.Concat(hash(1), hash(2))

	var committed []int
	b.one([]any{&committed}, `SELECT queen.log_ack_round_v1(`+rows+`, $3)`, pid, groups, [][]byte{nil, nil, part, part})
	require.Equal(t, []int{1}, committed)

	var reasons []*string
	var skipped []*int64
	b.one([]any{&reasons, &skipped}, `SELECT * FROM queen.log_ack_multi_v2(`+rows+`, TRUE, FALSE, $3)`, pid, groups, [][]byte{nil, nil, whole, part})
	require.Equal(t, []*string{ptr("invalid or expired lease"), nil, nil, ptr("not the leased batch")}, reasons)
	require.Equal(t, []*int64{nil, ptr(int64(3)), nil, nil}, skipped)

	const completed = `SELECT queen.log_ack_completed_v2($1, 'partial', 'w', $2, $3, NULL, NULL)`
	require.Equal(t, map[string]any{"ok": true, "acked": 2.0, "off": 2.0, "released": false}, b.resultOf(completed, pid, part, 2))
	require.Equal(t, map[string]any{"ok": true, "acked": 2.0, "off": 4.0, "released": true}, b.resultOf(completed, pid, whole[32:], nil))
	for _, g := range groups {
		require.Equal(t, finished(4, 14), b.state(pid, g), g)
	}
}
