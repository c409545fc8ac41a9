package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/receive"
)

// retryPause is the time between the SDK's rounds of attempts.
const retryPause = time.Second

func (l *loader) flush(ctx context.Context) *StopError {
	if len(l.messages) == 0 {
		return nil
	}
	if ctx.Err() != nil {
		return l.stopBeforeUnsent(ctx.Err())
	}
	stop := l.send(ctx, l.messages, l.positions)
	clear(l.messages)
	l.messages, l.positions, l.size = l.messages[:0], l.positions[:0], 0
	return stop
}

// send stores the messages. It halves a batch that the broker rejects, to find the record at fault
// and to store those before it.
func (l *loader) send(ctx context.Context, messages []client.Outgoing, positions []position) *StopError {
	results := slices.Repeat([]client.PushResult{{Status: client.Queued}}, len(messages))
	var err error
	if !l.DryRun {
		results, err = l.push(ctx, messages)
	} else if l.sent == 0 {
		l.Notef("The first message goes to partition %q: %.500s", cmp.Or(messages[0].Partition, client.DefaultPartition), messages[0].Payload)
	}
	rejected := errors.Is(err, client.ErrInvalid) || errors.Is(err, client.ErrTooLarge)
	if half := len(messages) / 2; rejected && half > 0 {
		if stop := l.send(ctx, messages[:half], positions[:half]); stop != nil {
			return stop
		}
		return l.send(ctx, messages[half:], positions[half:])
	}
	if results == nil {
		l.counts.Failed += len(messages)
		stop := l.stopAt(positions[0], err)
		stop.BadInput = rejected
		return stop
	}
	var stop *StopError
	stored := make([]entry, 0, len(results))
	for i, result := range results {
		if l.count(result.Status, messages[i], positions[i]) {
			stored = append(stored, positions[i].entry)
		} else if stop == nil {
			stop = l.stopAt(positions[i], &client.ItemError{TransactionID: result.TransactionID, Message: result.Error, Detail: result.Detail})
		}
		if stop == nil {
			l.done, l.sent = positions[i], l.sent+1
		}
	}
	l.run.record(stored)
	l.Progress(len(messages))
	return stop
}

// push sends a batch, and outlasts a restart of the broker or a full queue. The first batch fails at
// once, because a wrong address is then the likelier cause.
func (l *loader) push(ctx context.Context, messages []client.Outgoing) ([]client.PushResult, error) {
	// A request that Ctrl-C cut off could be stored without being in the journal.
	request, cancel := receive.WithGrace(ctx)
	defer cancel()
	var deadline time.Time
	for {
		results, err := l.client.Push(request, messages...)
		if results == nil && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if l.sent == 0 || l.RetryFor == 0 || ctx.Err() != nil || !client.Temporary(err) {
			return results, err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(l.RetryFor)
			l.Warnf("%v; trying again for %s", err, l.RetryFor)
		} else if time.Now().After(deadline) {
			return nil, err
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return nil, fmt.Errorf("%w after: %w", ctx.Err(), err)
		}
	}
}

// count adds a result to the counts, and reports whether the message is stored.
func (l *loader) count(status client.PushStatus, m client.Outgoing, at position) bool {
	switch status {
	case client.Queued:
		l.counts.Queued++
		// A delayed message is deduplicated only when it is due.
		if at.number <= l.run.storedBefore && !isDelayed(m) && !l.target().keepsRepeats {
			l.warnOnce("line %d is stored although an earlier run got past it: it has changed, or the queue's dedup window has passed", at.line)
		}
	case client.Buffered:
		l.counts.Queued++
		l.counts.Buffered++
	case client.Duplicate:
		l.counts.Duplicate++
	default:
		l.counts.Failed++
		return false
	}
	return true
}
