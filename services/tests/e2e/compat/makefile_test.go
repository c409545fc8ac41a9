package compat_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMakeTargets(t *testing.T) {
	t.Parallel()
	rule := regexp.MustCompile(`(?m)^[a-z][a-z0-9-]*:`)
	eachRelease(t, 5, func(t *testing.T, released version) {
		targets := func(v version) []string { return rule.FindAllString(string(v.read(t, "Makefile")), -1) }
		require.NotEmpty(t, targets(released))
		require.Subset(t, targets(current), targets(released))
	})
}

// Released targets stay for good, so only leaving some out keeps the list short enough to read.
func TestMakeHelpListsAtMostThirtyTargets(t *testing.T) {
	t.Parallel()
	help, err := run(t.Context(), current.root, "make", "help")
	require.NoError(t, err)
	require.Contains(t, help, "\n  chart-e2e ", "a name may have digits")
	require.LessOrEqual(t, strings.Count(help, "\n  "), 30)
}
