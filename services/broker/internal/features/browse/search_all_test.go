package browse_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/internal/store"
)

func (f *fakeStore) SearchSegments(_ context.Context, _ browse.MessageFilter, _ [][]byte, from browse.SearchPosition, _ int, _ int64) (out []browse.SearchSegment, err error) {
	for _, s := range slices.Backward(f.segments) {
		if from.Queue == "" || s.Base <= from.Offset {
			out = append(out, browse.SearchSegment{
				SearchPosition: browse.SearchPosition{Queue: "q", Partition: "p", Offset: s.End},
				SegmentKey:     store.SegmentKey{PartitionID: partition, Base: s.Base},
				Blob:           s.Blob,
			})
		}
	}
	return append(out, browse.SearchSegment{}), nil
}

func (*fakeStore) SearchSize(context.Context, browse.MessageFilter) (partitions, messages int64, err error) {
	return 0, 0, nil
}

func TestSearchAllStopsAtItsBytesAndContinues(t *testing.T) {
	t.Parallel()
	// Each segment has a little over 1000 bytes after decompression. The one that reaches the limit is a call's last.
	for limit, want := range map[int64][]int{2200: {3}, 2000: {2, 1}, 1: {1, 1, 1}} {
		b := setup(t, browse.Config{SearchBytes: limit, SearchTime: time.Hour})
		for range 3 {
			b.stored(`"` + strings.Repeat("x", 1000) + `"`)
		}
		var from browse.Position
		for call, searched := range want {
			doc, err := b.SearchAll(t.Context(), browse.MessageFilter{Limit: 100}, browse.Criteria{Contains: "absent"}, from)
			require.NoError(t, err)
			var page struct {
				Search struct{ Searched int }
				Next   string
			}
			require.NoError(t, json.Unmarshal(doc, &page))
			require.Equal(t, searched, page.Search.Searched, "limit %d, call %d", limit, call)
			require.Equal(t, call == len(want)-1, page.Next == "", "limit %d, call %d", limit, call)
			from, _ = browse.ParsePosition(page.Next)
		}
	}
}
