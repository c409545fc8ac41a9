package browse

import (
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/queenmq/queen/pkg/store"
)

// Position is where a search of all messages or partitions continues. The zero value is the start.
type Position struct {
	store.SearchPosition
	// Passed counts the messages or partitions before it.
	Passed int64
}

// ParsePosition reads a page token. The empty token stands for the start.
func ParsePosition(token string) (p Position, ok bool) {
	if token == "" {
		return p, true
	}
	text, err := base64.RawURLEncoding.DecodeString(token)
	ok = err == nil && json.Unmarshal(text, &p) == nil
	return p, ok && p.Queue != "" && p.Passed >= 0 && !strings.ContainsRune(p.Queue+p.Partition, 0)
}

func (p Position) token() string {
	text, _ := encode(p) // numbers and strings always encode
	return base64.RawURLEncoding.EncodeToString(text)
}

// progress holds the members that say how far a search has come.
type progress struct {
	Search struct {
		Searched   int64    `json:"searched"`
		Unreadable int64    `json:"unreadable"`
		Progress   *float64 `json:"progress"`
		Complete   bool     `json:"complete"`
	} `json:"search"`
	Next string `json:"next,omitempty"`
}

func (p *progress) complete() {
	all := 1.0
	p.Search.Complete, p.Search.Progress = true, &all
}

// continueAt reports that more is left. The total is an estimate, or 0 if there is none.
func (p *progress) continueAt(next Position, total int64) {
	p.Next = next.token()
	if total > 0 {
		share := min(float64(next.Passed)/float64(total), 0.99)
		p.Search.Progress = &share
	}
}
