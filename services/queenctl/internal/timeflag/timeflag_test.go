package timeflag

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	now := time.Date(2026, 3, 20, 12, 0, 0, 0, time.UTC)
	for want, texts := range map[string][]string{
		"2026-03-20T12:00:00Z":     {"now", " NOW ", "0s", "2026-03-20T13:00:00+01:00", "2026-03-20t12:00:00z", "2026-03-20 12:00", "2026-03-20T12:00:00", "1774008000", "1774008000000"},
		"2026-03-20T12:00:00.125Z": {"2026-03-20T12:00:00.125Z"},
		"2026-03-20T11:55:00Z":     {"5m", "5m ago", "-5m", "300s ago"},
		"2026-03-20T12:05:00Z":     {"in 5m", "+5m"},
		"2026-03-19T00:00:00Z":     {"2026-03-19", "1d12h", "1.5d ago"},
		"2026-03-06T12:00:00Z":     {"2w", "1w7d ago"},
		"1970-01-01T00:00:00Z":     {"beginning", "earliest", "start"},
	} {
		for _, text := range texts {
			got, err := Parse(text, now)
			require.NoError(t, err, text)
			require.Equal(t, want, got.Format(time.RFC3339Nano), text)
		}
	}
	for _, text := range []string{"", "ago", "end", "yesterday", "2026-02-30", "5x", "1.2.3d", "in 5m ago", "--5m", "99999999w", "0", "2026", "20260319", "2026031912", "202603191200", "5M ago"} {
		_, err := Parse(text, now)
		require.ErrorContains(t, err, `"`+text+`"`)
	}
}

func TestIsEnd(t *testing.T) {
	for text, want := range map[string]bool{"now": true, "END": true, "latest": true, "start": false, "": false} {
		require.Equal(t, want, IsEnd(text), text)
	}
}
