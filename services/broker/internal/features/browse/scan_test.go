package browse_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/browse"
)

func (f *fakeStore) ListPartitionMessages(_ context.Context, r browse.PartitionRange) (json.RawMessage, error) {
	var rows []string
	for off := min(r.Start, f.segments[len(f.segments)-1].End); off >= 0 && len(rows) < r.Limit; off-- {
		seg, _, _ := f.SegmentAt(context.Background(), partition, off)
		rows = append(rows, fmt.Sprintf(`{"partitionId":%q,"segment":{"seq":%d,"frameIdx":%d}}`, partition, seg.Base, off-seg.Base))
	}
	return json.RawMessage(`{"firstOffset":0,"messages":[` + strings.Join(rows, ",") + `]}`), nil
}

// searchAll continues a search to its end. It returns the matches, and the counts of each call.
func (b *bench) searchAll(text string) (offsets []int64, searched []int, unreadable int) {
	b.t.Helper()
	for start := int64(math.MaxInt64); ; {
		doc, err := b.PartitionPage(b.t.Context(), browse.PartitionRange{Start: start, Limit: 100}, browse.Criteria{Contains: text})
		require.NoError(b.t, err)
		var p struct {
			Messages  []struct{ Offset int64 }
			NextStart *int64
			Search    struct {
				Searched, Unreadable int
				Complete             bool
			}
		}
		require.NoError(b.t, json.Unmarshal(doc, &p))
		for _, m := range p.Messages {
			offsets = append(offsets, m.Offset)
		}
		searched, unreadable = append(searched, p.Search.Searched), unreadable+p.Search.Unreadable
		require.Equal(b.t, p.NextStart == nil, p.Search.Complete)
		if p.NextStart == nil {
			return offsets, searched, unreadable
		}
		start = *p.NextStart
	}
}

func TestSearchStopsAtEachLimitAndContinues(t *testing.T) {
	t.Parallel()
	long := `"` + strings.Repeat("x", 1000) + `"`
	for name, c := range map[string]struct {
		cfg      browse.Config
		searched []int
	}{
		"enough messages":  {browse.Config{SearchMessages: 6, SearchTime: time.Hour}, []int{6}},
		"one message less": {browse.Config{SearchMessages: 5, SearchTime: time.Hour}, []int{5, 1}},
		"enough bytes":     {browse.Config{SearchBytes: 3000, SearchTime: time.Hour}, []int{6}},
		"fewer bytes":      {browse.Config{SearchBytes: 2000, SearchTime: time.Hour}, []int{4, 2}},
		"no time":          {browse.Config{SearchTime: -time.Second}, []int{2, 2, 2}},
	} {
		b := setup(t, c.cfg)
		b.stored(`"needle"`, long)
		b.stored(`"hay"`, long)
		b.stored(long, `"needle"`)
		offsets, searched, _ := b.searchAll("needle")
		require.Equal(t, []int64{5, 0}, offsets, name)
		require.Equal(t, c.searched, searched, name)
	}
}

func TestSearchCountsADamagedSegmentAndGoesOn(t *testing.T) {
	t.Parallel()
	b := setup(t, browse.Config{SearchTime: time.Hour})
	b.stored(`"needle"`)
	b.stored(`"needle"`, `"needle"`)
	b.segments[1].Blob = []byte("damaged")
	offsets, searched, unreadable := b.searchAll("needle")
	require.Equal(t, []int64{0}, offsets)
	require.Equal(t, []int{1}, searched)
	require.Equal(t, 2, unreadable)
}

func TestSearchFindsWhatAViewerShows(t *testing.T) {
	t.Parallel()
	b := setup(t, browse.Config{SearchTime: time.Hour, PreviewBytes: 8})
	b.stored(`{"name" :  "Zo\u00eb \u003cB\u003e \ud83d\ude00","path":"C:\\new\/x","say":"\"Hi, you\"","id":12345678901234567890,"city":"ΟΔΟΣ"}`)
	for text, found := range map[string]bool{
		`zoË <b> 😀`: true, `Zo\u00eb`: true, `"name": "Zoë`: true, `"name":"Zoë`: true, `C:\new/x`: true, `C:\\new`: true,
		`"Hi, you"`: true, `\"Hi, you\"`: true, ` you`: true, `12345678901234567890`: true, `οδος`: true,
		`12345678901234567891`: false, `zoë<b>`: false, `u00eb`: false, `.*`: false, `%`: false, `\n`: true, `\t`: false, `\u12`: false,
	} {
		offsets, _, _ := b.searchAll(text)
		require.Equal(t, found, len(offsets) == 1, text)
	}
}
