package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestVersionsOfThePackages(t *testing.T) {
	for described, want := range map[string]struct{ chart, debian string }{
		"1.2.3":                       {"1.2.3", "1.2.3"},
		"1.2.3-rc.1":                  {"1.2.3-rc.1", "1.2.3~rc.1"},
		"1.2.3-rc-1":                  {"1.2.3-rc-1", "1.2.3~rc.1"},
		"1.2.3-dirty":                 {"1.2.3+dirty", "1.2.3+dirty"},
		"1.2.3+local":                 {"1.2.3+local", "1.2.3+local"},
		"1.2.3-4-g7a14fc4":            {"1.2.3+4.g7a14fc4", "1.2.3+4.g7a14fc4"},
		"1.2.3-rc.1-4-g7a14fc4-dirty": {"1.2.3-rc.1+4.g7a14fc4.dirty", "1.2.3~rc.1+4.g7a14fc4.dirty"},
		"0123456":                     {"0.0.0+20231114221320.0123456", "0.0.0+20231114221320.0123456"},
		"abcdef0-dirty":               {"0.0.0+20231114221320.abcdef0.dirty", "0.0.0+20231114221320.abcdef0.dirty"},
	} {
		got := semverOf(described, time.Unix(1700000000, 0))
		require.Equal(t, want.chart, got.String(), described)
		require.Equal(t, want.debian, got.debian(), described)
	}
}
