package manifest

import (
	"fmt"
	"strings"
)

// suggest returns advice for an unknown word: the most similar name, or else all names.
func suggest(word string, names []string) string {
	const maxEdits, minPrefix = 2, 4
	word = fold(word)
	best, fewest := "", maxEdits+1
	for _, name := range names {
		edits := distance(word, fold(name))
		if len(word) >= minPrefix && strings.HasPrefix(fold(name), word) || strings.HasPrefix(word, fold(name)) {
			edits = min(edits, maxEdits)
		}
		if edits < fewest {
			best, fewest = name, edits
		}
	}
	if best == "" {
		return "use one of " + strings.Join(names, ", ")
	}
	return fmt.Sprintf("did you mean %q?", best)
}

// distance returns the Levenshtein distance.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
