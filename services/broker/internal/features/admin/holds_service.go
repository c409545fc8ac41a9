package admin

import (
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// Holds lists held partitions and skips messages. Both need the contents of a segment, which SQL cannot read.
type Holds struct{ *core.Core }

// missing returns the error for a value of store.Head.Missing.
func missing(what string) error {
	return &entry.Error{Kind: entry.KindNotFound, Text: map[string]string{
		"queue": "Queue not found", "partition": "Partition not found", "group": "Consumer group not found: it has not read this queue",
	}[what]}
}
