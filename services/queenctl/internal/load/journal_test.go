package load

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheJournalEndsAtItsLimit(t *testing.T) {
	r := (&Runs{Dir: t.TempDir()}).begin("server", "queue", nil, nil)
	r.entries = maxJournalEntries - 1
	r.record([]entry{{1, 1}})
	require.False(t, r.incomplete)
	r.record([]entry{{2, 2}})
	require.True(t, r.incomplete)

	r.readJournal()
	require.True(t, r.earlier.has(entry{1, 1}))
	require.False(t, r.earlier.has(entry{2, 2}))
}
