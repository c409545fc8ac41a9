package sqs

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

const (
	// maxClaim limits the messages of one transaction. Each can bring a segment of 64 KiB along.
	maxClaim = 200
	// contentionTimeout is how long a receive is repeated while all visible messages are locked or are dead letters.
	contentionTimeout = 2 * time.Second
)

// claim is the result of one receive in a shared transaction.
type claim struct {
	messages    []ClaimedMessage
	deadLetters []ClaimedMessage // for this request to move
	more        bool             // visible messages were left
}

func receiveFits(batch []*dbcall.Waiter[Claim, claim], next Claim) bool {
	n := next.Count
	for _, w := range batch {
		if n += w.In.Count; next.AttemptID != "" && next.AttemptID == w.In.AttemptID {
			return false
		}
	}
	return n <= maxClaim
}

// take claims messages without waiting for new ones, and moves the dead letters that it meets.
func (q *queue) take(ctx context.Context, ask Claim) (claim, error) {
	deadline := time.Now().Add(contentionTimeout)
	for attempt := 0; !q.Modes.PopMaintenance(); {
		c, err := q.receives.do(ctx, ask)
		moved := len(c.deadLetters) > 0
		if moved {
			q.moveDeadLetters(context.WithoutCancel(ctx), c.deadLetters)
		}
		switch {
		case err != nil, len(c.messages) > 0, time.Now().After(deadline):
			return c, err
		case moved: // their groups may have further messages
		case c.more && dbcall.Pause(ctx, attempt, deadline):
			attempt++
		default:
			return c, nil
		}
	}
	return claim{}, nil
}

// claimMessages serves several receives in one transaction.
func (q *queue) claimMessages(ctx context.Context, requests []Claim) ([]claim, error) {
	room, err := q.inFlight.room(func() (int, error) { return q.database().SQSInFlight(ctx, q.StoredQueue) })
	if err != nil {
		return nil, err
	}
	requests = slices.Clone(requests)
	for i := range requests {
		requests[i].Count = min(requests[i].Count, room)
		room -= requests[i].Count
	}
	from := q.scan.get()
	received, err := q.database().SQSReceive(ctx, q.StoredQueue, ReceiveCall{Requests: requests, From: from, MaxMoves: maxMove})
	if err != nil {
		return nil, err
	}
	q.scan.advance(from, &received)
	claims := make([]claim, len(requests))
	for i, messages := range received.Messages {
		claims[i] = claim{messages: messages, more: !received.Next.IsZero() && requests[i].Count > 0}
		q.inFlight.add(len(messages))
	}
	claims[len(claims)-1].deadLetters = received.ToMove // it is the least likely to have messages that would wait for the move
	return claims, nil
}

const (
	// commitMargin is how long a transaction usually takes from dating a message to its commit.
	commitMargin = 100 * time.Millisecond
	// fullScanEvery bounds the delay of a message whose commit took longer.
	fullScanEvery = 500 * time.Millisecond
)

// scanStart remembers the time before which no open message became visible. Most receives begin there, so that
// only the full scans pass over the index entries of all messages that were deleted since the last vacuum.
type scanStart struct {
	mu      sync.Mutex // protects the fields below
	from    time.Time  // on the database's clock
	expires time.Time
}

func (s *scanStart) get() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().After(s.expires) {
		s.from = time.Time{}
	}
	return s.from
}

// advance records the result of a receive that began at from.
func (s *scanStart) advance(from time.Time, r *ReceiveResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Now.IsZero() { // the paused messages must be found after a resume
		return
	}
	if from.IsZero() {
		s.expires = time.Now().Add(fullScanEvery)
	}
	if s.from = r.Now.Add(-commitMargin); !r.Next.IsZero() && r.Next.Before(s.from) {
		s.from = r.Next
	}
}

const (
	maxInFlight = 120_000
	// recountAfter is how many messages a broker delivers before it counts again. Each further broker can exceed the limit by that.
	recountAfter = 10_000
	// recountPause spaces the counts near the limit.
	recountPause = 250 * time.Millisecond
)

// inFlightLimit keeps a queue near maxInFlight without counting for every receive.
type inFlightLimit struct {
	mu        sync.Mutex // protects the fields below
	left      int
	notBefore time.Time
}

// room returns how many messages may be delivered now.
func (l *inFlightLimit) room(count func() (int, error)) (int, error) {
	l.mu.Lock()
	left, due := l.left, l.left < maxClaim && !time.Now().Before(l.notBefore)
	l.mu.Unlock()
	if !due {
		return max(left, 0), nil
	}
	n, err := count()
	if err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.left = min(maxInFlight-n, recountAfter); l.left < recountAfter {
		l.notBefore = time.Now().Add(recountPause)
	}
	return max(l.left, 0), nil
}

func (l *inFlightLimit) add(delivered int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.left -= delivered
}
