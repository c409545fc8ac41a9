package split

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCanCommit(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]bool{
		``: true, `*`: true, `A`: true, `b`: false, `b, a`: true, `2 (*)`: true, `ANY 3(*)`: false,
		`first 2 (a, b)`: false, `ANY 2 ("db-2, ""x""",a)`: true,
	} {
		require.Equal(t, want, canCommit(setting, []string{"a", `db-2, "x"`}), setting)
	}
	require.False(t, canCommit("*", nil))
}

func TestStreamingName(t *testing.T) {
	t.Parallel()
	require.Equal(t, "15/main", streamingName("user=r fallback_application_name=15/main sslmode=prefer"))
	require.Equal(t, "cell b", streamingName("user=r application_name=cell b fallback_application_name=walreceiver"))
}
