package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/deadletter"
)

// DeadLetters is the part of the store that the dead-letter routes use.
type DeadLetters interface {
	DLQMessages(ctx context.Context, filter store.DLQFilter) (store.RawJSON, error)
	DLQSummary(ctx context.Context, filter store.DLQFilter, examine int) (store.RawJSON, error)
	DLQCount(ctx context.Context, filter store.DLQFilter) (int64, error)
	DLQLetter(ctx context.Context, tenant, id uuid.UUID) (store.Letter, bool, error)
	DLQNewest(ctx context.Context, tenant, partition uuid.UUID, txn string) (store.Letter, bool, error)
	DLQDelete(ctx context.Context, tenant, partition uuid.UUID, txn string) (int64, error)
	DLQPurge(ctx context.Context, filter store.DLQFilter, rows int) (int64, error)
}

// Mover moves dead letters back into partitions.
type Mover interface {
	Move(ctx context.Context, m deadletter.Move) (deadletter.Moved, error)
	Redrive(ctx context.Context, r deadletter.Redrive) (deadletter.Redriven, error)
}

const (
	dlqLimitDefault = 100
	// dlqLimitMax limits one response, whose rows carry whole payloads. The response reports the
	// limit that was applied.
	dlqLimitMax = 1000
	// causeRows is how many of the newest dead letters a summary groups by cause.
	causeRows = 100_000
	// purgeRows is how many dead letters are deleted in one transaction.
	purgeRows = 5000
)

func (a *API) addDeadLetterRoutes() {
	a.readWith("/api/v1/dlq", ReadOnly, dlqNames("limit", "offset", "after"), a.listDeadLetters)
	a.readWith("/api/v1/dlq/summary", ReadOnly, dlqNames("limit"), a.summariseDeadLetters)
	a.add(http.MethodDelete, "/api/v1/dlq", Admin, a.rejectingBody(a.withQuery(dlqNames("dryRun").Strict(), a.purgeDeadLetters)))
	a.add(http.MethodPost, "/api/v1/dlq/redrive", ReadWrite, a.rejectingQuery(a.redrive))
	a.add(http.MethodPost, "/api/v1/dlq/:id/replay", ReadWrite, a.rejectingQuery(a.replayDeadLetter))
}

// listDeadLetters handles GET /api/v1/dlq.
func (a *API) listDeadLetters(c echo.Context, p *wire.Fields) error {
	f := dlqFilter(p)
	f.Limit = p.Limit("limit", dlqLimitDefault, 0, dlqLimitMax)
	f.Offset = p.Int("offset", 0, 0, pageOffsetMax)
	f.After = pageToken(p, f.Offset)
	if err := p.Err(); err != nil {
		return err
	}
	f.Tenant = a.tenant(c)
	return a.procedure(c, "dlq lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.DeadLetters.DLQMessages(ctx, f)
	})
}

// summariseDeadLetters handles GET /api/v1/dlq/summary.
func (a *API) summariseDeadLetters(c echo.Context, p *wire.Fields) error {
	f := dlqFilter(p)
	f.Limit = p.Limit("limit", dlqLimitDefault, 1, dlqLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	f.Tenant = a.tenant(c)
	return a.procedure(c, "dlq summary", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.DeadLetters.DLQSummary(ctx, f, causeRows)
	})
}

// dlqNames returns the parameters that dlqFilter reads, plus the given ones.
func dlqNames(more ...string) *wire.Names {
	return wire.NewNames(append([]string{"queue", "consumerGroup", "partition", "from", "to", "errorContains", "cause"}, more...)...)
}

func dlqFilter(p *wire.Fields) store.DLQFilter {
	if problem := textProblem(p.TextUpTo("errorContains", wire.MaxErrorBytes)); problem != "" {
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
func (a *API) purgeDeadLetters(c echo.Context, p *wire.Fields) error {
	f, dryRun := dlqFilter(p), p.Bool("dryRun", false)
	if f.Queue == "" {
		p.Reject("queue", "is required")
	}
	if err := p.Err(); err != nil {
		return err
	}
	f.Tenant = a.tenant(c)
	run := a.purge
	if dryRun {
		run = a.countDeadLetters
	}
	deleted, err := run(c.Request().Context(), f)
	if err != nil {
		return err
	}
	return respondValue(c, http.StatusOK, struct {
		Success       bool    `json:"success"`
		Deleted       int64   `json:"deleted"`
		Queue         string  `json:"queue"`
		ConsumerGroup *string `json:"consumerGroup"`
		DryRun        bool    `json:"dryRun,omitempty"`
	}{true, deleted, f.Queue, orNull(f.ConsumerGroup), dryRun})
}

func (a *API) countDeadLetters(ctx context.Context, f store.DLQFilter) (n int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, managementTimeout)
	defer cancel()
	_, err = a.manage(ctx, "dlq count", func(ctx context.Context) (_ store.RawJSON, err error) {
		n, err = a.deps.DeadLetters.DLQCount(ctx, f)
		return nil, err
	})
	return n, err
}

// purge deletes in steps. Each step takes its own management slot and transaction.
func (a *API) purge(ctx context.Context, f store.DLQFilter) (deleted int64, err error) {
	for {
		var n int64
		_, err := a.manage(ctx, "dlq purge", func(ctx context.Context) (_ store.RawJSON, err error) {
			n, err = a.deps.DeadLetters.DLQPurge(ctx, f, purgeRows)
			return nil, err
		})
		if err != nil {
			return deleted, err
		}
		if deleted += n; n < purgeRows {
			return deleted, nil
		}
	}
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

func noDeadLetter(c echo.Context, at address) error {
	return respondValue(c, statusOf(errNotFound), deadLetterResponse{
		PartitionID: at.partitionID, TransactionID: at.txn, Error: noMessage, Message: noDeadLetterText,
	})
}

// deleteDeadLetters handles DELETE /api/v1/messages/:partitionId/:transactionId.
func (a *API) deleteDeadLetters(c echo.Context) error {
	at, err := addressOf(c)
	if err != nil {
		return err
	}
	var n int64
	if at.exists {
		_, err = a.manage(c.Request().Context(), "dlq delete", func(ctx context.Context) (_ store.RawJSON, err error) {
			n, err = a.deps.DeadLetters.DLQDelete(ctx, a.tenant(c), at.partition, at.txn)
			return nil, err
		})
	}
	switch {
	case err != nil:
		return err
	case n == 0:
		return noDeadLetter(c, at)
	}
	return respondValue(c, http.StatusOK, deadLetterResponse{
		Success: true, PartitionID: at.partitionID, TransactionID: at.txn, Message: deletedText,
	})
}

// retryDeadLetter handles POST /api/v1/messages/:partitionId/:transactionId/retry.
func (a *API) retryDeadLetter(c echo.Context) error {
	at, err := addressOf(c)
	if err != nil {
		return err
	}
	if a.deps.Modes.PushMaintenance() {
		return respondValue(c, statusOf(errMaintenance), maintenanceResponse())
	}
	if err := exchangeOf(c).beginRendering(); err != nil {
		return err
	}
	var deadLetter store.Letter
	found := false
	if at.exists {
		_, err = a.manage(c.Request().Context(), "dlq lookup", func(ctx context.Context) (_ store.RawJSON, err error) {
			deadLetter, found, err = a.deps.DeadLetters.DLQNewest(ctx, a.tenant(c), at.partition, at.txn)
			return nil, err
		})
	}
	switch {
	case err != nil:
		return err
	case !found:
		return noDeadLetter(c, at)
	}
	return a.move(c, deadLetter, wire.Destination{}, func() error { return noDeadLetter(c, at) })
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
func (a *API) replayDeadLetter(c echo.Context) error {
	sent, err := unescape(c.Param("id"), "id")
	if err != nil {
		return err
	}
	return a.withBody(c, func(body []byte) error {
		to, err := wire.ParseReplay(body)
		if err != nil {
			return err
		}
		if a.deps.Modes.PushMaintenance() {
			return respondValue(c, statusOf(errMaintenance), maintenanceResponse())
		}
		gone := func() error {
			return respondValue(c, statusOf(errNotFound), goneResponse{Result: string(store.ReplayGone), ID: sent, Error: noMessage, Message: goneText})
		}
		id, err := uuid.Parse(sent)
		if err != nil {
			return gone()
		}
		if err := exchangeOf(c).beginRendering(); err != nil {
			return a.notMoved(c, err, false)
		}
		var deadLetter store.Letter
		found := false
		_, err = a.manage(c.Request().Context(), "dlq lookup", func(ctx context.Context) (_ store.RawJSON, err error) {
			deadLetter, found, err = a.deps.DeadLetters.DLQLetter(ctx, a.tenant(c), id)
			return nil, err
		})
		switch {
		case err != nil:
			return a.notMoved(c, err, false)
		case !found:
			return gone()
		}
		return a.move(c, deadLetter, to, gone)
	})
}

// replayFailure is the body for a replay that failed. Removed is null if the outcome is unknown.
type replayFailure struct {
	Success bool   `json:"success"`
	Result  string `json:"result,omitempty"`
	Error   string `json:"error"`
	Detail  string `json:"detail,omitempty"`
	Removed *bool  `json:"dlqRowRemoved"`
}

// maintenanceResponse is the body for a replay during push maintenance.
func maintenanceResponse() replayFailure {
	return replayFailure{
		Result: "maintenance", Error: "push maintenance is on: the dead letter was left where it is", Removed: new(bool),
	}
}

// notMoved logs a failed replay and writes its response.
func (a *API) notMoved(c echo.Context, err error, unknown bool) error {
	ctx := c.Request().Context()
	f := failureOf(ctx, err)
	if f.status < http.StatusInternalServerError {
		return err
	}
	a.logFailure(ctx, c.Request().Method, c.Path(), func() []slog.Attr { return requestAttrs(c) }, f, err)
	resp := replayFailure{Error: f.text, Detail: f.detail, Removed: new(bool)}
	if f.retryLater() {
		c.Response().Header().Set(echo.HeaderRetryAfter, retryAfter())
	}
	if unknown {
		resp.Removed = nil
	}
	return respondValue(c, f.status, resp)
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

var errTimerDeadLetter = badRequest("a dead letter of a timer is not replayed: schedule the timer again, and delete the letter")

// move replays a dead letter and writes the response. It calls gone if another request removed the
// dead letter first.
func (a *API) move(c echo.Context, l store.Letter, to wire.Destination, gone func() error) error {
	if l.Group == store.TimerGroup {
		return errTimerDeadLetter
	}
	m := deadletter.Move{Tenant: a.tenant(c), ProducerSub: a.producer(c), Letter: l, Queue: l.Queue, Partition: l.Partition}
	if to.Queue != "" {
		m.Queue = to.Queue
	}
	if to.Partition != "" {
		m.Partition = to.Partition
	}
	var out deadletter.Moved
	_, err := a.manage(c.Request().Context(), "dlq replay", func(ctx context.Context) (_ store.RawJSON, err error) {
		out, err = a.deps.Mover.Move(ctx, m)
		return nil, err
	})
	var call *callError
	switch {
	case err != nil:
		return a.notMoved(c, err, errors.As(err, &call) && store.Ambiguous(call.err))
	case out.Result == store.ReplayGone:
		return gone()
	}
	status := wire.StatusQueued
	if out.Result == store.ReplayDuplicate {
		status = wire.StatusDuplicate
	}
	return respondValue(c, http.StatusOK, replayResponse{
		Success: true, Result: string(out.Result), Queue: m.Queue, Partition: m.Partition, ConsumerGroup: l.Group,
		ID: l.ID.String(), OriginalTransactionID: l.TransactionID, Removed: out.Result == store.ReplayMoved,
		As: replayed{MessageID: out.MessageID, TransactionID: out.TransactionID, QueueName: m.Queue, Status: status, Offset: out.Offset},
	})
}
