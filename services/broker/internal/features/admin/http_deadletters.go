package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// DeadLetterLists is the part of the store that lists dead letters.
type DeadLetterLists interface {
	DLQMessages(ctx context.Context, filter store.DLQFilter) (json.RawMessage, error)
	DLQSummary(ctx context.Context, filter store.DLQFilter, examine int) (json.RawMessage, error)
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
	a.ReadWith("/api/v1/dlq", entry.Read, dlqNames("limit", "offset", "after"), a.listDeadLetters).Finding(httpapi.Listed).Size = limits.Bulky
	a.ReadWith("/api/v1/dlq/summary", entry.Read, dlqNames("limit"), a.summariseDeadLetters).Finding(httpapi.Listed)
	a.Add(http.MethodDelete, "/api/v1/dlq", entry.Purge, httpapi.RejectingBody(httpapi.WithQuery(dlqNames("dryRun").Strict(), a.purgeDeadLetters))).Finding(httpapi.Named)
	a.Add(http.MethodDelete, "/api/v1/dlq/:id", entry.DeleteItem, httpapi.RejectingQuery(httpapi.RejectingBody(a.deleteDeadLetter))).Finding(httpapi.Named)
	a.Add(http.MethodDelete, "/api/v1/messages/:partitionId/:transactionId", entry.DeleteItem, httpapi.RejectingQuery(httpapi.RejectingBody(a.deleteDeadLetters))).Finding(httpapi.Named)
	a.Add(http.MethodPost, "/api/v1/messages/:partitionId/:transactionId/retry", entry.Replay, httpapi.RejectingQuery(a.retryDeadLetter)).Finding(httpapi.Named)
	a.Add(http.MethodPost, "/api/v1/dlq/redrive", entry.Replay, httpapi.RejectingQuery(a.redrive)).Finding(httpapi.Named)
	a.Add(http.MethodPost, "/api/v1/dlq/:id/replay", entry.Replay, httpapi.RejectingQuery(a.replayDeadLetter)).Finding(httpapi.Named)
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
	f.Scope = c.Call.Scope()
	return c.Procedure("dlq lookup", func(ctx context.Context) (json.RawMessage, error) {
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
	f.Scope = c.Call.Scope()
	return c.Procedure("dlq summary", func(ctx context.Context) (json.RawMessage, error) {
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
		Cause:         readCause(p),
	}
}

var causeForm = regexp.MustCompile(`^[0-9a-f]{32}$`)

// readCause returns the id of a cause of dead letters, or "" if it is not given.
func readCause(p *wire.Fields) string {
	cause := p.Text("cause")
	if p.Given("cause") && !causeForm.MatchString(cause) {
		p.Invalid("cause", "the 32 hexadecimal digits of a cause from GET /api/v1/dlq/summary")
	}
	return cause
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
