package load

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/queenmq/queen/services/queenctl/internal/input"
)

// These limit how far the input is read ahead to compare it with a stopped run. The wait applies to pipes.
const (
	maxCompareRecords = 100_000
	maxCompareBytes   = 32 << 20
	maxCompareWait    = 3 * time.Second
)

// beginRun continues a stopped run of the input, or starts a new one. m is the first message to send.
func (l *loader) beginRun(ctx context.Context, m *message) {
	differs := false
	l.run = l.Runs.begin(l.client.URL(), l.Queue, l.first, func(stored journal) bool {
		same := !stored.contradicts(m.entry) && l.continuesLike(ctx, stored)
		differs = differs || !same
		return same
	})
	if differs && !l.run.continued {
		l.Warnf("an earlier run with the same first record had stopped, but it stored other records, so this input is stored in full")
	}
	// With a dedup window the broker decides what it has. Without one only the journal can, and that
	// is wrong after a purge.
	if stored := int64(len(l.run.earlier)); stored > 0 && l.target().keepsRepeats {
		if l.skipStored = l.target().messages >= stored; !l.skipStored && isDelayed(m.Outgoing) {
			l.skipStored = true // a queue does not count the messages that are not due yet
			l.Warnf("the delayed messages of an earlier run are left out; if the queue was purged since, push them again with --restart")
		} else if !l.skipStored {
			l.Warnf("an earlier run of this input had stopped, but the queue no longer has its messages, so they are stored again")
		}
	}
}

// continuesLike reports whether the next records agree with those of a stopped run. It consumes none.
func (l *loader) continuesLike(ctx context.Context, stored journal) bool {
	var ahead []readResult
	defer func() { l.unread(ctx, ahead) }()
	var timeout <-chan time.Time
	if l.Runs.File == "" {
		timeout = time.After(maxCompareWait)
	}
	for size := 0; len(ahead) < min(len(stored)-1, maxCompareRecords) && size < maxCompareBytes; {
		select {
		case result := <-l.results:
			ahead, size = append(ahead, result), size+len(result.record.Data)
			number := l.read.number + len(ahead)
			if result.err != nil {
				return !errors.Is(result.err, io.EOF) || number > len(stored)
			}
			if m, err := l.message(result.record.Data, number); err == nil && stored.contradicts(m.entry) {
				return false
			}
		case <-timeout:
			return true
		case <-ctx.Done():
			return true
		}
	}
	return true
}

// unread puts results back before the rest of the input.
func (l *loader) unread(ctx context.Context, ahead []readResult) {
	rest := l.results
	l.results = readAhead(ctx, func() (input.Record, error) {
		if len(ahead) > 0 {
			result := ahead[0]
			ahead = ahead[1:]
			return result.record, result.err
		}
		select {
		case result := <-rest:
			return result.record, result.err
		case <-ctx.Done():
			return input.Record{}, ctx.Err()
		}
	})
}
