// Package similar finds the name that a misspelt word was probably meant to be.
package similar

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/hbollon/go-edlib"
)

var separators = strings.NewReplacer("_", "", "-", "")

// Fold makes the spellings of a name equal that differ only in letter case, dashes and underscores.
func Fold(name string) string { return strings.ToLower(separators.Replace(name)) }

// Name returns the name that is most like word, or "" if none is close. A name that only starts or
// ends like word ranks after a misspelling, and the first name wins a tie.
func Name(word string, names []string) string {
	word = Fold(word)
	maxEdits := min(2, utf8.RuneCountInString(word)/2)
	best, fewest := "", maxEdits+2
	for _, name := range names {
		folded := Fold(name)
		edits := edlib.OSADamerauLevenshteinDistance(word, folded)
		if edits > maxEdits {
			if !startsOrEndsWith(folded, word) && !startsOrEndsWith(word, folded) {
				continue
			}
			edits = maxEdits + 1
		}
		if edits < fewest {
			best, fewest = name, edits
		}
	}
	return best
}

// numbering matches what tells the names of a series apart, as in worker-2 or billing-v2.
var numbering = regexp.MustCompile(`v?\d+`)

// Typo returns a name of which word looks like a misspelling, or "". It is stricter than [Name], because
// its result stops a command: names that differ in a number or by a whole word are not alike.
func Typo(word string, names []string) string {
	word = Fold(word)
	best, fewest := "", min(2, utf8.RuneCountInString(word)/3)+1
	for _, name := range names {
		folded := Fold(name)
		edits := edlib.OSADamerauLevenshteinDistance(word, folded)
		if edits < fewest && (edits == 0 || numbering.ReplaceAllString(word, "") != numbering.ReplaceAllString(folded, "")) {
			best, fewest = name, edits
		}
	}
	return best
}

func startsOrEndsWith(name, part string) bool {
	const minPartBytes = 3
	return len(part) >= minPartBytes && (strings.HasPrefix(name, part) || strings.HasSuffix(name, part))
}
