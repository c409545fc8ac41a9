package admin

import (
	"errors"
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// retryDeadLetter handles POST /api/v1/messages/:partitionId/:transactionId/retry.
func (a *Routes) retryDeadLetter(c *httpapi.Exchange) error {
	at, err := httpapi.PathAddress(c)
	if err != nil {
		return err
	}
	onlyGroup, err := httpapi.ParseStrict(c, readRetry)
	if err != nil {
		return err
	}
	out, err := a.Admin.Retry(c.Ctx(), c.Call, at.PartitionID, at.TransactionID, onlyGroup)
	switch _, moving := errors.AsType[*MoveError](err); {
	case errors.Is(err, ErrNoDeadLetter):
		return noDeadLetter(c, at)
	case moving, errors.Is(err, ErrMaintenance):
		return notMoved(c, err)
	case err != nil:
		return err
	}
	return moved(c, out)
}

// goneResponse is the body for an id that does not belong to a dead letter.
type goneResponse struct {
	Success bool   `json:"success"`
	Result  string `json:"result"`
	ID      string `json:"dlqId"`
	Error   string `json:"error"`
	Message string `json:"message"`
}

const goneText = "there is no dead letter with this id: it was replayed or deleted, or never existed"

// replayDeadLetter handles POST /api/v1/dlq/:id/replay.
func (a *Routes) replayDeadLetter(c *httpapi.Exchange) error {
	sent, err := httpapi.Unescape(c.Param("id"), "id")
	if err != nil {
		return err
	}
	to, err := httpapi.ParseStrict(c, readReplay)
	if err != nil {
		return err
	}
	out, err := a.Admin.Replay(c.Ctx(), c.Call, sent, to)
	switch {
	case errors.Is(err, ErrNoDeadLetter):
		return c.RespondValue(httpapi.StatusOf(entry.ErrNotFound), goneResponse{
			Result: string(store.ReplayGone), ID: sent, Error: entry.NoMessage, Message: goneText,
		})
	case err != nil:
		return notMoved(c, err)
	}
	return moved(c, out)
}

// replayFailure is the body for a replay that failed. Removed is null if the outcome is unknown.
type replayFailure struct {
	Success bool   `json:"success"`
	Result  string `json:"result,omitempty"`
	Error   string `json:"error"`
	Detail  string `json:"detail,omitempty"`
	Removed *bool  `json:"dlqRowRemoved"`
}

// notMoved writes the response for a replay that failed. It returns an error of the client, or a suspension, unchanged.
func notMoved(c *httpapi.Exchange, err error) error {
	if sqlcall.Suspended(err) {
		return err
	}
	resp := replayFailure{Removed: new(bool)}
	if errors.Is(err, ErrMaintenance) {
		resp.Result, resp.Error = "maintenance", "push maintenance is on: the dead letter was left where it is"
		return c.RespondValue(httpapi.StatusOf(err), resp)
	}
	var ours bool
	if resp.Error, resp.Detail, ours = c.LogFailure(err); !ours {
		return err
	}
	if move, ok := errors.AsType[*MoveError](err); ok && move.Unknown {
		resp.Removed = nil
	}
	return c.RespondValue(c.FailedStatus(err), resp)
}

// replayResponse is the body for a successful replay.
type replayResponse struct {
	Success               bool     `json:"success"`
	Result                string   `json:"result"`
	Queue                 string   `json:"queue"`
	Partition             string   `json:"partition"`
	Ordered               *bool    `json:"ordered,omitempty"`
	ConsumerGroup         string   `json:"consumerGroup"`
	ID                    string   `json:"dlqId"`
	OriginalTransactionID string   `json:"originalTransactionId"`
	As                    replayed `json:"replayedAs"`
	Removed               bool     `json:"dlqRowRemoved"`
	OnlyGroup             bool     `json:"onlyGroup,omitempty"`
}

// replayed describes the new message in the form of a push result.
type replayed struct {
	Index         int       `json:"index"`
	MessageID     uuid.UUID `json:"message_id"`
	TransactionID string    `json:"transaction_id"`
	QueueName     string    `json:"queueName"`
	Status        string    `json:"status"`
	Offset        int64     `json:"offset"`
}

// moved writes the response for a replay.
func moved(c *httpapi.Exchange, out Replayed) error {
	status := wire.StatusQueued
	if out.Result == store.ReplayDuplicate {
		status = wire.StatusDuplicate
	}
	return c.RespondValue(http.StatusOK, replayResponse{
		Success: true, Result: string(out.Result), Queue: out.Queue, Partition: wire.UserName(out.Partition), Ordered: wire.OrderedMember(out.Partition), ConsumerGroup: out.Letter.Group,
		ID: out.Letter.ID.String(), OriginalTransactionID: out.Letter.TransactionID, Removed: out.Result == store.ReplayMoved,
		OnlyGroup: out.Group != "",
		As:        replayed{MessageID: out.MessageID, TransactionID: out.TransactionID, QueueName: out.Queue, Status: status, Offset: out.Offset},
	})
}

// redriveResponse is the body for a redrive.
type redriveResponse struct {
	Success         bool           `json:"success"`
	Queue           string         `json:"queue"`
	ToQueue         string         `json:"toQueue"`
	DryRun          bool           `json:"dryRun"`
	Limit           int            `json:"limit"`
	Replayed        int64          `json:"replayed"`
	Remaining       int64          `json:"remaining"`
	AlreadyReplayed int64          `json:"alreadyReplayed"`
	Skipped         settle.Skipped `json:"skipped"`
	OnlyGroup       bool           `json:"onlyGroup,omitempty"`
}

// redrive handles POST /api/v1/dlq/redrive.
func (a *Routes) redrive(c *httpapi.Exchange) error {
	req, err := httpapi.ParseStrict(c, readRedrive)
	if err != nil {
		return err
	}
	out, err := a.Admin.Redrive(c.Ctx(), c.Call, req)
	switch {
	case errors.Is(err, ErrMaintenance):
		return c.RespondValue(c.FailedStatus(err), replayFailure{
			Result: "maintenance", Error: "push maintenance is on: repeat the redrive when it is off",
		})
	case err != nil:
		return err
	}
	return c.RespondValue(http.StatusOK, redriveResponse{
		Success: true, Queue: req.Queue, ToQueue: req.ToQueue, DryRun: req.DryRun, Limit: req.Limit,
		Replayed: out.Replayed, Remaining: out.Remaining, AlreadyReplayed: out.Dropped, Skipped: out.Skipped, OnlyGroup: out.OnlyGroup,
	})
}
