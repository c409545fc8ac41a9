package deliver

import (
	"context"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/settle"
)

// fileGivenUp stores the dead letters of the messages that the claims of an attempt found given up,
// and reports whether a partition has moved on. A message that is not stored stays marked, and the
// next claim of its partition reports it again.
func (p *poll) fileGivenUp(ctx context.Context) (moved bool, err error) {
	givenUp := p.givenUp
	p.givenUp = nil
	release, err := p.admit(ctx)
	if err != nil {
		return false, err
	}
	defer release()
	done := make(map[uuid.UUID]bool, len(givenUp)) // several claims may have met one partition
	var messages []settle.Poison
	distinct := givenUp[:0:0]
	for _, g := range givenUp {
		if !done[g.PartitionID] {
			done[g.PartitionID] = true
			distinct, messages = append(distinct, g), append(messages, settle.Poison{
				PartitionID: g.PartitionID, Group: p.req.Query.Group, Offset: g.Offset, Reason: g.Error, Cause: store.CauseGivenUp,
			})
		}
	}
	p.DeadLetters.FileAll(ctx, time.Now().Add(claimTimeout), messages, func(i int, rejection string, failure error) {
		switch {
		case failure != nil:
			err = failure
			return
		case rejection == settle.Rejected: // the segment is damaged, which the filer has logged
			return
		case rejection == "":
			p.Counters.DeadLettered()
		}
		moved = true
		p.HotList.MarkGroup(p.req.Tenant, distinct[i].Queue, distinct[i].Partition, p.req.Query.Group)
	})
	return moved, err
}

// settleGivenUp ends an attempt that met given-up messages. again means that the request is still
// empty and may now find the messages behind them. Messages that are already leased are delivered
// even if a dead letter could not be stored.
func (p *poll) settleGivenUp(ctx context.Context) (again bool, err error) {
	moved, err := p.fileGivenUp(ctx)
	if p.result == nil {
		return moved && err == nil, err
	}
	if err != nil && ctx.Err() == nil {
		p.Logger.WarnContext(ctx, "could not store the dead letter of a message that was given up; the next pop tries again",
			slog.String(logging.KeyGroup, p.req.Query.Group), logging.Err(err))
	}
	return false, nil
}
