package manifest

import (
	"fmt"
	"strings"

	"github.com/queenmq/queen/services/queenctl/internal/similar"
)

// suggest returns advice for an unknown word: the most similar name, or else all names.
func suggest(word string, names []string) string {
	best := similar.Name(word, names)
	if best == "" {
		return "use one of " + strings.Join(names, ", ")
	}
	return fmt.Sprintf("did you mean %q?", best)
}
