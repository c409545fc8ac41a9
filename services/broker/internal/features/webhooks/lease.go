package webhooks

import (
	"context"
	"time"

	"github.com/google/uuid"
)

// leaseTrusted is how long a broker sends requests after it began its last successful renewal. The
// database keeps the lease for 15 seconds, so they have ended when another broker takes over.
const leaseTrusted = 10 * time.Second

// brokerLease is the lease under which this broker runs webhooks (invariant one-broker-per-webhook). The id
// of one that has ended is never used again.
type brokerLease struct {
	id        uuid.UUID
	confirmed bool // the database has it
	done      <-chan struct{}
	cancel    func()
	expiry    *time.Timer
}

func newBrokerLease() *brokerLease {
	ctx, cancel := context.WithCancel(context.Background())
	return &brokerLease{id: uuid.New(), done: ctx.Done(), cancel: cancel, expiry: time.AfterFunc(leaseTrusted, cancel)}
}

// renewed records the success of a renewal that was sent at began.
func (l *brokerLease) renewed(began time.Time) {
	l.confirmed = true
	l.expiry.Reset(leaseTrusted - time.Since(began))
}

func (l *brokerLease) end() {
	l.expiry.Stop()
	l.cancel()
}

func (l *brokerLease) ended() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}
