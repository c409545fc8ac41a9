package wire

import (
	"slices"
	"strings"

	"github.com/hbollon/go-edlib"
)

// Names lists the members of one kind of object, or the parameters of one route. It is built
// once and then only read; each method returns a changed copy.
type Names struct {
	known    []string
	folded   []string // of known
	ignored  []string // folded
	mistakes []mistake
	strict   bool
	lenient  bool
}

// mistake is a name that users commonly send instead of a known one.
type mistake struct {
	folded string
	meant  int    // index in known, or noIndex if no known name is equivalent
	advice string // completes "did you mean"
	// unlessZero accepts null and 0, which typed clients send for a member that is not set.
	unlessZero bool
}

// NewNames declares the known names in their documented spelling. If consumerGroup is one of them,
// "group" is registered as a mistake for it.
func NewNames(known ...string) *Names {
	n := &Names{known: known, folded: foldAll(known)}
	if slices.Contains(known, KindGroup) {
		return n.Mistake("group", KindGroup)
	}
	return n
}

// Ignoring adds names that existing clients send and that have no effect. They are accepted
// without a warning, also by a strict call.
func (n *Names) Ignoring(names ...string) *Names {
	c := *n
	c.ignored = slices.Concat(n.ignored, foldAll(names))
	return &c
}

// Mistake rejects the name sent unless the known name meant is given too.
func (n *Names) Mistake(sent, meant string) *Names {
	return n.with(mistake{folded: fold(sent), meant: n.index(meant), advice: `"` + meant + `"`})
}

// Unsupported rejects a name for a feature that another route or option provides. The advice
// completes the question "did you mean".
func (n *Names) Unsupported(sent, advice string) *Names {
	return n.with(mistake{folded: fold(sent), meant: noIndex, advice: advice})
}

// Inside rejects the names of a nested object when they are sent beside it.
func (n *Names) Inside(member string, nested *Names) *Names {
	for _, name := range nested.known {
		n = n.Unsupported(name, `"`+name+`" inside "`+member+`"`)
	}
	return n
}

func (n *Names) with(m mistake) *Names {
	c := *n
	c.mistakes = slices.Concat(n.mistakes, []mistake{m})
	return &c
}

// Lenient warns about an unknown name instead of rejecting it. It is for queries that only read, to which the original's
// clients pass any parameter, and for objects that are read only in part.
func (n *Names) Lenient() *Names {
	c := *n
	c.lenient = true
	return &c
}

// Strict rejects every empty value, and every unknown name even if it is Lenient. It is for calls that delete, seek, purge
// or replay, where an ignored filter would affect more data than intended.
func (n *Names) Strict() *Names {
	c := *n
	c.strict = true
	return &c
}

// index returns the position of a known name. Passing any other name is a programming error.
func (n *Names) index(name string) int {
	i := slices.Index(n.known, name)
	if i < 0 {
		panic("wire: " + name + " is not among the known names") // a programming error, independent of the request
	}
	return i
}

// exact finds a name in its documented spelling.
func (n *Names) exact(sent []byte) int {
	for i, name := range n.known {
		if string(sent) == name {
			return i
		}
	}
	return noIndex
}

// likelyMeant suggests a correction for an unknown, folded name, or returns "". given reports
// whether the object already has a known name.
func (n *Names) likelyMeant(folded string, given func(i int) bool) (advice string) {
	for _, m := range n.mistakes {
		if m.folded == folded && (m.meant == noIndex || !given(m.meant)) {
			return m.advice
		}
	}
	for i, name := range n.folded {
		if len(folded) >= minTypoLength && oneEditApart(folded, name) && !given(i) {
			return `"` + n.known[i] + `"`
		}
	}
	return ""
}

// harmlessIfZero reports whether an unknown name may be sent with null or 0.
func (n *Names) harmlessIfZero(sent []byte) bool {
	return slices.ContainsFunc(n.mistakes, func(m mistake) bool { return m.unlessZero && m.folded == fold(string(sent)) })
}

// minTypoLength exempts short names from typo detection, because most of them are one edit away
// from another name.
const minTypoLength = 5

// list formats the known names for an error message.
func (n *Names) list() string {
	if len(n.known) == 0 {
		return "this call takes none"
	}
	return "the known ones are " + strings.Join(n.known, ", ")
}

// fold removes the differences between camelCase, snake_case and kebab-case. It lowercases only
// ASCII letters.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '_' || r == '-':
			return -1
		case 'A' <= r && r <= 'Z':
			return r - 'A' + 'a'
		}
		return r
	}, name)
}

func foldAll(names []string) []string {
	folded := make([]string, len(names))
	for i, name := range names {
		folded[i] = fold(name)
	}
	return folded
}

// oneEditApart reports whether one insertion, deletion, replacement or swap of neighbours turns
// a into b.
func oneEditApart(a, b string) bool {
	// The lengths come first, because the sender chooses how long a name is.
	return max(len(a)-len(b), len(b)-len(a)) <= 1 && edlib.OSADamerauLevenshteinDistance(a, b) == 1
}

// MatchWord finds a word among the known ones, whatever its letter case, underscores and hyphens,
// and returns the documented spelling.
func MatchWord(sent string, words ...string) (word string, ok bool) {
	if slices.Contains(words, sent) {
		return sent, true
	}
	sent = fold(sent)
	for _, word := range words {
		if fold(word) == sent {
			return word, true
		}
	}
	return "", false
}
