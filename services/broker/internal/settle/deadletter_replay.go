package settle

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// ReplayPrefix and the dead letter's id form the transaction id of a replayed message, so a second
// replay of the same dead letter is a duplicate.
const ReplayPrefix = "dlq:"

// SendGroup is the group of the dead letters of staged messages. Those have reached no group, so a replay always
// goes to all of them.
const SendGroup = "__send__"

// ErrGroupDeleted rejects a replay for one group that nobody would receive.
var ErrGroupDeleted = errors.New("the group of the dead letter does not read the destination")

// Waker is notified of committed messages.
type Waker interface {
	Wake(tenant uuid.UUID, queue, partition string)
}

// ReplayDeps are the dependencies of a Replayer.
type ReplayDeps struct {
	Store     ReplayStore
	Packer    *segment.Packer
	Settings  *queues.Settings // nil disables encryption
	IDs       *produce.IDs
	Announcer Waker
	Counters  *collector.Counters // nil disables counting
}

// Replayer moves dead letters back into partitions. It is safe for concurrent use.
type Replayer struct {
	deadline time.Duration
	ReplayDeps
}

// NewReplayer returns a Replayer that retries for the given time.
func NewReplayer(deadline time.Duration, deps ReplayDeps) *Replayer { return &Replayer{deadline, deps} }

// Move is a request to replay one dead letter into a partition.
type Move struct {
	Tenant           uuid.UUID
	ProducerSub      string // the authenticated caller, or ""
	Letter           store.Letter
	Queue, Partition string
	OnlyGroup        *bool // see Replayer.onlyGroup
}

// Moved is the outcome of a Move.
type Moved struct {
	store.Replayed
	MessageID     uuid.UUID // id of the new message; zero if none was stored
	TransactionID string
	Group         string // the only one that receives it, or "" for all
}

// onlyGroup decides whether a replay is for the group of its dead letter alone. Unless the request says, it is, so that no
// group handles a message twice. Only a queue whose groups cannot have seen the message gets it for all of them.
func (s *Replayer) onlyGroup(ctx context.Context, asked *bool, tenant uuid.UUID, queue, toQueue, group string) (bool, error) {
	switch {
	case asked != nil:
		return *asked, nil
	case queue == toQueue:
		return true, nil
	}
	return s.Store.Repeats(ctx, tenant, queue, toQueue, group)
}

// Move appends the dead letter to a partition as a new message and deletes it, in one transaction,
// and then announces the message. An error means that nothing was changed, unless sqlcall.Ambiguous
// reports that the response was lost.
func (s *Replayer) Move(ctx context.Context, m Move) (Moved, error) {
	only, err := s.onlyGroup(ctx, m.OnlyGroup, m.Tenant, m.Letter.Queue, m.Queue, m.Letter.Group)
	if err != nil {
		return Moved{}, err
	}
	var onlyGroup string
	if only && m.Letter.Group != SendGroup {
		onlyGroup = m.Letter.Group
		if groups, err := s.Store.Groups(ctx, m.Tenant, m.Queue, onlyGroup); err != nil || !groups[0].Reads {
			return Moved{}, cmp.Or(err, ErrGroupDeleted)
		}
	}
	originals, err := s.Store.Originals(ctx, m.Tenant, []uuid.UUID{m.Letter.ID})
	if err != nil {
		return Moved{}, err
	}
	frame, err := s.frame(m.Letter.ID, m.Letter.Payload, withOriginal(m.Letter.Headers, originals[m.Letter.ID]), m.ProducerSub)
	if err != nil {
		return Moved{}, err
	}
	out := Moved{TransactionID: frame.TransactionID, Group: onlyGroup}
	_, err = s.push(ctx, m.Tenant, m.Queue, []partitionWrite{{m.Partition, []segment.Frame{frame}}}, func(ctx context.Context, packed []segment.Packed) (_ bool, err error) {
		out.Replayed, err = s.Store.MoveOne(ctx, packed[0], m.Letter.ID, onlyGroup)
		return out.Result == store.ReplayMoved, err
	})
	if err != nil {
		return Moved{}, err
	}
	if out.Result == store.ReplayMoved {
		out.MessageID = frame.MessageID
	}
	return out, nil
}

// frame builds the new message for a dead letter.
func (s *Replayer) frame(deadLetter uuid.UUID, payload, headers []byte, producerSub string) (segment.Frame, error) {
	id, err := s.IDs.New()
	return segment.Frame{
		MessageID: id, TransactionID: ReplayPrefix + deadLetter.String(), ProducerSub: producerSub, Payload: payload, Headers: headers,
	}, err
}

// partitionWrite holds the new messages of one partition.
type partitionWrite struct {
	partition string
	frames    []segment.Frame
}

// push packs one segment per partition and passes them to commit. If commit stores them, push announces
// and counts the messages. Each attempt packs them again, because the queue may have begun to encrypt.
// The database also asks for encryption if the dead letters need it, whatever their destination.
func (s *Replayer) push(
	ctx context.Context, tenant uuid.UUID, queue string, writes []partitionWrite, commit func(context.Context, []segment.Packed) (bool, error),
) (stored bool, err error) {
	var packErr error
	var required *envelope.Key
	err = dbcall.Retry(ctx, time.Now().Add(s.deadline), func(ctx context.Context) (err error) {
		to := segment.Destination{Tenant: tenant, Queue: queue, Key: cmp.Or(required, s.Settings.Key(ctx, tenant, queue, true))}
		packed := make([]segment.Packed, len(writes))
		for i, b := range writes {
			to.Partition = b.partition
			if packed[i], packErr = s.Packer.Build(to, b.frames); packErr != nil {
				return nil //nolint:nilerr // ends the retries; the caller reports the error
			}
		}
		if stored, err = commit(ctx, packed); sqlcall.MustEncrypt(err) {
			required = s.Settings.OwnKey()
		}
		return err
	})
	if err = cmp.Or(err, packErr); err != nil || !stored {
		return false, err
	}
	var t collector.Tally
	for _, b := range writes {
		s.Announcer.Wake(tenant, queue, b.partition)
		t.Add(collector.Queue(tenant, queue), &collector.Counts{PushMessages: int64(len(b.frames))})
	}
	s.Counters.AddTally(&t, &collector.Counts{})
	return true, nil
}
