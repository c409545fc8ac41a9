package schema

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSplitCutsOnlyBetweenStatements(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		"SELECT 1;\n\nSELECT\n2;\n":                  {"SELECT 1;\n", "SELECT\n2;\n"},
		"SELECT 'a;b'; SELECT 2;\n":                  {"SELECT 'a;b'; SELECT 2;\n"},
		"-- a;\nSELECT\n  -- b;\n1;\n-- c;\n":        {"SELECT\n1;\n"},
		"DO $$\nBEGIN;\n-- a\nEND\n$$;\nSELECT 2;\n": {"DO $$\nBEGIN;\n-- a\nEND\n$$;\n", "SELECT 2;\n"},
		"SELECT 1;\nDO $$ unfinished;\n":             {"SELECT 1;\n", "DO $$ unfinished;\n"},
		"\n-- nothing\n":                             nil,
	} {
		require.Equal(t, want, split(text), text)
	}
}
