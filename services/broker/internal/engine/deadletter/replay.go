package deadletter

import (
	"cmp"
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/cache/settings"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/engine/mint"
)

// ReplayPrefix and the dead letter's id form the transaction id of a replayed message, so a second
// replay of the same dead letter is a duplicate.
const ReplayPrefix = "dlq:"

// ReplayDeadlineDefault is how long a replay retries by default.
const ReplayDeadlineDefault = 10 * time.Second

// ReplayStore is the part of the store that a Replayer needs.
type ReplayStore interface {
	DLQReplay(ctx context.Context, r store.Replay) (store.Replayed, error)
}

// Announcer is notified of committed messages.
type Announcer interface {
	Wake(tenant uuid.UUID, queue, partition string)
}

// ReplayDeps are the dependencies of a Replayer.
type ReplayDeps struct {
	Store     ReplayStore
	Packer    *segment.Packer
	Settings  *settings.Cache // nil disables encryption
	IDs       *mint.Source
	Announcer Announcer
	Counters  *collector.Counters // nil disables counting
}

// Replayer moves dead letters back into partitions. It is safe for concurrent use.
type Replayer struct {
	deadline time.Duration
	ReplayDeps
}

// NewReplayer returns a Replayer that retries for the given time, or for ReplayDeadlineDefault if
// that is zero.
func NewReplayer(deadline time.Duration, deps ReplayDeps) *Replayer {
	return &Replayer{cmp.Or(deadline, ReplayDeadlineDefault), deps}
}

// Move is a request to replay one dead letter into a partition.
type Move struct {
	Tenant           uuid.UUID
	ProducerSub      string // the authenticated caller, or ""
	Letter           store.Letter
	Queue, Partition string
}

// Moved is the outcome of a Move.
type Moved struct {
	store.Replayed
	MessageID     uuid.UUID // id of the new message; zero if none was stored
	TransactionID string
}

// Move appends the dead letter to a partition as a new message and deletes it, in one transaction,
// and then announces the message. An error means that nothing was changed, unless store.Ambiguous
// reports that the response was lost.
func (s *Replayer) Move(ctx context.Context, m Move) (Moved, error) {
	id, err := s.IDs.New()
	if err != nil {
		return Moved{}, err
	}
	txn := ReplayPrefix + m.Letter.ID.String()
	frames := []segment.Frame{{MessageID: id, TransactionID: txn, ProducerSub: m.ProducerSub, Payload: m.Letter.Payload}}
	var out store.Replayed
	var packErr error
	err = dbcall.Retry(ctx, time.Now().Add(s.deadline), func(ctx context.Context) (err error) {
		to := segment.Destination{Tenant: m.Tenant, Queue: m.Queue, Partition: m.Partition, Key: s.Settings.Key(ctx, m.Tenant, m.Queue, true)}
		var packed segment.Packed
		if packed, packErr = s.Packer.Build(to, frames); packErr != nil {
			return nil //nolint:nilerr // ends the retries; the caller reports the error
		}
		out, err = s.Store.DLQReplay(ctx, store.Replay{
			Tenant: m.Tenant, ID: m.Letter.ID, Queue: m.Queue, Partition: m.Partition, Hash: packed.Hashes, Blob: packed.Blob,
		})
		return err
	})
	if err = cmp.Or(err, packErr); err != nil {
		return Moved{}, err
	}
	if out.Result != store.ReplayMoved {
		return Moved{Replayed: out, TransactionID: txn}, nil
	}
	s.Announcer.Wake(m.Tenant, m.Queue, m.Partition)
	var t collector.Tally
	t.Add(collector.Queue(m.Tenant, m.Queue), &collector.Counts{PushMessages: 1})
	s.Counters.AddTally(&t, &collector.Counts{})
	return Moved{Replayed: out, MessageID: id, TransactionID: txn}, nil
}
