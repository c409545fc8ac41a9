package load

import (
	"context"
	"errors"

	"github.com/queenmq/queen/pkg/client"
)

// maxIDBytes is the broker's limit for a transaction id.
const maxIDBytes = 1024

// target is what a run needs to know about its queue.
type target struct {
	// keepsRepeats says that the queue is known to have no dedup window.
	keepsRepeats bool
	messages     int64
}

// readTarget assumes a dedup window if the queue cannot be read, as with a write-only token, because
// that assumption loses no message.
func (l *loader) readTarget(ctx context.Context) target {
	queue, err := l.client.Queue(ctx, l.Queue)
	if err != nil && !errors.Is(err, client.ErrNotFound) && ctx.Err() == nil {
		l.Notef("The queue is assumed to have a dedup window, because its options could not be read: %v", err)
	}
	window := queue.Options.DedupWindow
	return target{keepsRepeats: window != nil && *window == 0, messages: queue.Messages.Total}
}

// distinctID returns the transaction id under which the queue will store an exported message. If
// another message of the input has its id, a dedup window would drop it, so its offset is appended.
// The result depends only on the input, so a second import stores nothing twice.
func (l *loader) distinctID(m *message) string {
	id := m.TransactionID
	if m.origin == 0 || id == "" {
		return id
	}
	for {
		key := shortHash(nil, m.log(), id)
		if origin, taken := l.origins[key]; !taken || origin == m.origin {
			l.origins[key] = m.origin
			return id
		}
		if l.target().keepsRepeats {
			return id
		}
		suffix := "#" + m.offset
		if len(id)+len(suffix) > maxIDBytes {
			id = digest(id, nil)
		}
		id += suffix
	}
}
