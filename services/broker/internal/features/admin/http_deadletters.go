package admin

import (
	"context"
	"errors"
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// DeadLetterLists is the part of the store that lists dead letters.
type DeadLetterLists interface {
	DLQMessages(ctx context.Context, filter store.DLQFilter) (store.RawJSON, error)
	DLQSummary(ctx context.Context, filter store.DLQFilter, examine int) (store.RawJSON, error)
}

const (
	dlqLimitDefault = 100
	// dlqLimitMax limits one response, whose rows carry whole payloads. The response reports the
	// limit that was applied.
	dlqLimitMax = 1000
	// causeRows is how many of the newest dead letters a summary groups by cause.
	causeRows = 100_000
)

func (a *Routes) addDeadLetterRoutes() {
	a.ReadWith("/api/v1/dlq", entry.Read, dlqNames("limit", "offset", "after"), a.listDeadLetters).Size = limits.Bulky
	a.ReadWith("/api/v1/dlq/summary", entry.Read, dlqNames("limit"), a.summariseDeadLetters)
	a.Add(http.MethodDelete, "/api/v1/dlq", entry.Purge, httpapi.RejectingBody(httpapi.WithQuery(dlqNames("dryRun").Strict(), a.purgeDeadLetters)))
	a.Add(http.MethodDelete, "/api/v1/dlq/:id", entry.DeleteItem, httpapi.RejectingQuery(httpapi.RejectingBody(a.deleteDeadLetter)))
	a.Add(http.MethodDelete, "/api/v1/messages/:partitionId/:transactionId", entry.DeleteItem, httpapi.RejectingQuery(httpapi.RejectingBody(a.deleteDeadLetters)))
	a.Add(http.MethodPost, "/api/v1/messages/:partitionId/:transactionId/retry", entry.Replay, httpapi.RejectingQuery(httpapi.RejectingBody(a.retryDeadLetter)))
	a.Add(http.MethodPost, "/api/v1/dlq/redrive", entry.Replay, httpapi.RejectingQuery(a.redrive))
	a.Add(http.MethodPost, "/api/v1/dlq/:id/replay", entry.Replay, httpapi.RejectingQuery(a.replayDeadLetter))
}

// listDeadLetters handles GET /api/v1/dlq.
func (a *Routes) listDeadLetters(c *httpapi.Exchange, p *wire.Fields) error {
	f := dlqFilter(p)
	f.Limit = p.Limit("limit", dlqLimitDefault, 0, dlqLimitMax)
	f.Offset = p.Int("offset", 0, 0, httpapi.PageOffsetMax)
	f.After = httpapi.PageToken(p, f.Offset)
	if err := p.Err(); err != nil {
		return err
	}
	f.Tenant = c.Call.Tenant
	return c.Procedure("dlq lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.DeadLetters.DLQMessages(ctx, f)
	})
}

// summariseDeadLetters handles GET /api/v1/dlq/summary.
func (a *Routes) summariseDeadLetters(c *httpapi.Exchange, p *wire.Fields) error {
	f := dlqFilter(p)
	f.Limit = p.Limit("limit", dlqLimitDefault, 1, dlqLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	f.Tenant = c.Call.Tenant
	return c.Procedure("dlq summary", func(ctx context.Context) (store.RawJSON, error) {
		return a.DeadLetters.DLQSummary(ctx, f, causeRows)
	})
}

// dlqNames returns the parameters that dlqFilter reads, plus the given ones.
func dlqNames(more ...string) *wire.Names {
	return wire.NewNames(append([]string{"queue", "consumerGroup", "partition", "from", "to", "errorContains", "cause"}, more...)...)
}

func dlqFilter(p *wire.Fields) store.DLQFilter {
	if problem := entry.TextProblem(p.TextUpTo("errorContains", wire.MaxErrorBytes)); problem != "" {
		p.Reject("errorContains", "must be text (%s)", problem)
	}
	return store.DLQFilter{
		Queue:         p.Name("queue", wire.KindQueue),
		ConsumerGroup: p.Name("consumerGroup", wire.KindGroup),
		Partition:     p.Name("partition", wire.KindPartition),
		From:          p.Time("from"),
		To:            p.Time("to"),
		ErrorContains: p.Text("errorContains"),
		Cause:         p.Cause("cause"),
	}
}

// purgeDeadLetters handles DELETE /api/v1/dlq.
func (a *Routes) purgeDeadLetters(c *httpapi.Exchange, p *wire.Fields) error {
	f, dryRun := dlqFilter(p), p.Bool("dryRun", false)
	if f.Queue == "" {
		p.Reject("queue", "is required")
	}
	if err := p.Err(); err != nil {
		return err
	}
	deleted, err := a.Admin.PurgeDeadLetters(c.Ctx(), c.Call, f, dryRun)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, struct {
		Success       bool    `json:"success"`
		Deleted       int64   `json:"deleted"`
		Queue         string  `json:"queue"`
		ConsumerGroup *string `json:"consumerGroup"`
		DryRun        bool    `json:"dryRun,omitempty"`
	}{true, deleted, f.Queue, orNull(f.ConsumerGroup), dryRun})
}

// deleteDeadLetter handles DELETE /api/v1/dlq/:id.
func (a *Routes) deleteDeadLetter(c *httpapi.Exchange) error {
	id, err := httpapi.Unescape(c.Param("id"), "id")
	if err != nil {
		return err
	}
	deleted, err := a.Admin.DeleteDeadLetter(c.Ctx(), c.Call, id)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, map[string]int64{"deleted": deleted})
}

// orNull returns nil for the empty string, which encodes as null.
func orNull(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// deadLetterResponse is the body that reports either deleted dead letters or an address without
// any.
type deadLetterResponse struct {
	Success       bool   `json:"success"`
	PartitionID   string `json:"partitionId"`
	TransactionID string `json:"transactionId"`
	Error         string `json:"error,omitempty"`
	Message       string `json:"message"`
}

const (
	deletedText      = "Message deleted successfully"
	noDeadLetterText = "there is no dead letter at this address; a live message cannot be deleted or replayed"
)

func noDeadLetter(c *httpapi.Exchange, at httpapi.Address) error {
	return c.RespondValue(httpapi.StatusOf(entry.ErrNotFound), deadLetterResponse{
		PartitionID: at.PartitionID, TransactionID: at.TransactionID, Error: entry.NoMessage, Message: noDeadLetterText,
	})
}

// deleteDeadLetters handles DELETE /api/v1/messages/:partitionId/:transactionId.
func (a *Routes) deleteDeadLetters(c *httpapi.Exchange) error {
	at, err := httpapi.PathAddress(c)
	if err != nil {
		return err
	}
	switch err := a.Admin.DeleteDeadLetters(c.Ctx(), c.Call, at.PartitionID, at.TransactionID); {
	case errors.Is(err, ErrNoDeadLetter):
		return noDeadLetter(c, at)
	case err != nil:
		return err
	}
	return c.RespondValue(http.StatusOK, deadLetterResponse{
		Success: true, PartitionID: at.PartitionID, TransactionID: at.TransactionID, Message: deletedText,
	})
}

// retryDeadLetter handles POST /api/v1/messages/:partitionId/:transactionId/retry.
func (a *Routes) retryDeadLetter(c *httpapi.Exchange) error {
	at, err := httpapi.PathAddress(c)
	if err != nil {
		return err
	}
	out, err := a.Admin.Retry(c.Ctx(), c.Call, at.PartitionID, at.TransactionID)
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
	to, err := httpapi.ParseStrict(c, wire.ParseReplay)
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
	if store.Suspended(err) {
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
	ConsumerGroup         string   `json:"consumerGroup"`
	ID                    string   `json:"dlqId"`
	OriginalTransactionID string   `json:"originalTransactionId"`
	As                    replayed `json:"replayedAs"`
	Removed               bool     `json:"dlqRowRemoved"`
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
		Success: true, Result: string(out.Result), Queue: out.Queue, Partition: out.Partition, ConsumerGroup: out.Letter.Group,
		ID: out.Letter.ID.String(), OriginalTransactionID: out.Letter.TransactionID, Removed: out.Result == store.ReplayMoved,
		As: replayed{MessageID: out.MessageID, TransactionID: out.TransactionID, QueueName: out.Queue, Status: status, Offset: out.Offset},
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
	Skipped         redriveSkipped `json:"skipped"`
}

// redriveSkipped counts the dead letters that cannot be replayed, by reason.
type redriveSkipped struct {
	Timers     int64 `json:"timers"`
	KeyMissing int64 `json:"keyMissing"`
	Unreadable int64 `json:"unreadable"`
}

// redrive handles POST /api/v1/dlq/redrive.
func (a *Routes) redrive(c *httpapi.Exchange) error {
	req, err := httpapi.ParseStrict(c, wire.ReadRedrive)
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
		Replayed: out.Replayed, Remaining: out.Left.Ready, AlreadyReplayed: out.Dropped,
		Skipped: redriveSkipped{Timers: out.Left.Timer, KeyMissing: out.Left.KeyMissing, Unreadable: out.Left.Unreadable},
	})
}
