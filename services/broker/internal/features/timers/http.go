package timers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build returns the Service and adds the routes of timers and schedules.
func Build(c *core.Core, api *httpapi.API) *Service {
	s := New(Deps{
		Store: Database{c.KeysDB.DB}, Edge: NewEdge(c.Config.Timers, c.Quotas, produce.NewIDs()), Settings: c.Settings, Admission: c.Admission,
		Quota: c.Quotas, Announcer: c.Announcer, Meter: c.Meter("timers"),
	})
	(&Routes{API: api, Timers: s, Schedules: &Schedules{c}, Store: Database{c.DB.DB}}).Register()
	return s
}

// Routes serves the routes of timers and schedules.
type Routes struct {
	*httpapi.API
	Timers    *Service
	Schedules *Schedules
	Store     Database // for the lists across queues
}

// Register adds the routes.
func (a *Routes) Register() {
	a.addScheduleRoutes()
	a.Add(http.MethodPost, "/api/v1/timers", entry.WriteTimers, a.applyTimers).Finding(httpapi.Named)
	a.AddRead("/api/v1/timers/:queue", entry.Read, a.listTimers).Size = limits.Medium
	a.ReadWith("/api/v1/resources/timers", entry.Read, wire.NewNames("after", "limit"), a.listTimerQueues).Finding(httpapi.Listed)
	a.ReadWith("/api/v1/resources/timers/stuck", entry.Read, wire.NewNames("queue", "limit"), a.listStuckTimers).Finding(httpapi.Listed)
	// A key may hold slashes, escaped or not.
	a.Read("/api/v1/timers/:queue/*", entry.Read, a.peekTimer).Size = limits.Medium
	a.Add(http.MethodDelete, "/api/v1/timers/:queue/*", entry.DeleteItem, a.cancelTimer)
}

var (
	listTimerNames   = wire.NewNames("mode", "after", "limit", "prefix")
	cancelTimerNames = wire.NewNames("txn").Strict()
)

// Limits on the path and the query of the timer routes.
const (
	maxTimerPrefixBytes = 128
	timersLimitDefault  = 100
	timersLimitMax      = 1000
)

// Reasons for rejecting a request on timers before it reaches the engine.
const (
	reasonBadQuery       = "timers_bad_query"
	reasonTimerCondition = "timers_bad_condition"
	reasonBadName        = "timers_bad_name"
	reasonBodyTooLarge   = "timers_body_too_large"
	reasonBodies         = "timers_bodies_in_flight"
	reasonModeUnknown    = "timers_read_mode_unknown"
	reasonPrefixRequired = "timers_count_prefix_required"
	reasonPrefixInvalid  = "timers_count_prefix_invalid"
	reasonPrefixTooLong  = "timers_count_prefix_too_long"
	reasonCountPage      = "timers_count_not_paged"
)

// rejectTimers returns a timers_bad_request error.
func rejectTimers(reason, format string, args ...any) error {
	return &wire.RejectionError{Code: entry.CodeTimersBadRequest, Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// applyTimers handles POST /api/v1/timers.
func (a *Routes) applyTimers(c *httpapi.Exchange) error {
	if problem := httpapi.UnsupportedCondition(c); problem != "" {
		return rejectTimers(reasonTimerCondition, "%s", problem)
	}
	body, err := c.Body()
	if err != nil {
		return timersBodyError(err)
	}
	ops, warnings, err := wire.ReadTimerOperations(body)
	if err != nil {
		return timersBodyError(err)
	}
	if problem := httpapi.UnwantedQuery(c); problem != "" {
		return rejectTimers(reasonBadQuery, "%s", problem)
	}
	c.Warn(warnings)
	if err := c.Call.CheckTimerOperations(ops); err != nil {
		return err
	}
	results, err := a.Timers.Apply(c.Ctx(), c.Call.Tenant, c.Call.Subject, ops)
	if err != nil {
		return err
	}
	return c.RespondIn(http.StatusOK, len(results)+len(`{"results":}`), func(dst []byte) []byte {
		return wire.AppendResults(dst, results)
	})
}

// timersBodyError converts an error about the body to the format of the timer routes.
func timersBodyError(err error) error {
	var bad *wire.Error
	switch {
	case errors.As(err, &bad):
		return rejectTimers(ReasonBadBody, "%s", bad.Text)
	case errors.Is(err, httpapi.ErrEncoding):
		return &wire.RejectionError{Code: entry.CodeTimersBadRequest, Reason: ReasonBadBody, Detail: err.Error(), Cause: err}
	case errors.Is(err, httpapi.ErrCutOff), errors.Is(err, httpapi.ErrFraming):
		return rejectTimers(ReasonBadBody, "%v", err)
	case errors.Is(err, limits.ErrTooLarge):
		return &wire.RejectionError{Code: wire.CodePayloadTooLarge, Reason: reasonBodyTooLarge, Detail: err.Error()}
	case errors.Is(err, limits.ErrMemoryBusy):
		return &wire.RejectionError{Code: wire.CodeRateLimited, Reason: reasonBodies, Detail: err.Error(), RetryAfter: limits.RetryAfter}
	}
	return err
}

// cancelTimer handles DELETE /api/v1/timers/:queue/*.
func (a *Routes) cancelTimer(c *httpapi.Exchange) error {
	if problem := httpapi.UnsupportedCondition(c); problem != "" {
		return rejectTimers(reasonTimerCondition, "%s", problem)
	}
	queue, key, err := timerNames(c)
	if err != nil {
		return err
	}
	q, err := timersQuery(c, cancelTimerNames)
	if err != nil {
		return err
	}
	if err := httpapi.NoBody(c); err != nil {
		return timersBodyError(err)
	}
	txn := q.Text("txn")
	if err := timerName(wire.KindTransactionID, "txn", txn); err != nil {
		return err
	}
	return c.Result(a.Timers.Cancel(c.Ctx(), c.Call.Tenant, queue, key, txn))
}

// peekTimer handles GET /api/v1/timers/:queue/*.
func (a *Routes) peekTimer(c *httpapi.Exchange) error {
	queue, key, err := timerNames(c)
	if err != nil {
		return err
	}
	httpapi.WarnOfCondition(c)
	return c.Result(a.Timers.Peek(c.Ctx(), c.Call.Tenant, queue, key))
}

// listTimers handles GET /api/v1/timers/:queue, which lists or counts.
func (a *Routes) listTimers(c *httpapi.Exchange) error {
	queue, err := timersQueue(c)
	if err != nil {
		return err
	}
	q, err := timersQuery(c, listTimerNames)
	if err != nil {
		return err
	}
	c.Warn(q.Warnings())
	httpapi.WarnOfCondition(c)
	switch mode := q.Word("mode", "list", "count"); {
	case q.Err() != nil:
		return rejectTimers(reasonModeUnknown, "mode must be list or count")
	case mode == "count":
		return a.countTimers(c, queue, q)
	case q.Given("prefix"):
		c.Warn(wire.Warnings{`parameter "prefix" is ignored without mode=count`})
	}
	limit := q.Clamped("limit", timersLimitDefault, 1, timersLimitMax)
	if q.Err() != nil {
		c.Warn(wire.Warnings{fmt.Sprintf(`parameter "limit" is not a whole number and counts as %d`, limit)})
	}
	after := q.Text("after")
	if problem := entry.TextProblem(after); problem != "" {
		return rejectTimers(reasonBadQuery, "after: %s", problem)
	}
	return c.Result(a.Timers.List(c.Ctx(), c.Call.Tenant, queue, after, limit))
}

func (a *Routes) countTimers(c *httpapi.Exchange, queue string, q *wire.Fields) error {
	prefix := q.Text("prefix")
	switch {
	case q.Has("after"), q.Has("limit"):
		return rejectTimers(reasonCountPage, "a count takes neither after nor limit")
	case prefix == "":
		return rejectTimers(reasonPrefixRequired, "a count needs a prefix of 1 to %d bytes", maxTimerPrefixBytes)
	case len(prefix) > maxTimerPrefixBytes:
		return rejectTimers(reasonPrefixTooLong, "prefix: longer than %d bytes", maxTimerPrefixBytes)
	}
	if problem := entry.TextProblem(prefix); problem != "" {
		return rejectTimers(reasonPrefixInvalid, "prefix: %s", problem)
	}
	n, err := a.Timers.Count(c.Ctx(), c.Call.Tenant, queue, prefix)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, struct {
		Count int64 `json:"count"`
	}{n})
}

// timerNames returns the queue and the key in the path, each decoded once.
func timerNames(c *httpapi.Exchange) (queue, key string, err error) {
	if queue, err = timersQueue(c); err != nil {
		return "", "", err
	}
	key, err = url.PathUnescape(c.Param("*"))
	if err != nil {
		return "", "", rejectTimers(reasonBadName, "bad timerKey in the path: %v", err)
	}
	if problem := entry.KeyProblem(key); problem != "" {
		return "", "", rejectTimers(reasonBadName, "timerKey: %s", problem)
	}
	return queue, key, nil
}

func timersQueue(c *httpapi.Exchange) (string, error) {
	queue, err := url.PathUnescape(c.Param("queue"))
	switch {
	case err != nil:
		return "", rejectTimers(reasonBadName, "bad queue in the path: %v", err)
	case queue == "":
		return "", rejectTimers(ReasonQueueRequired, "queue: missing in the path")
	}
	return queue, timerName(wire.KindQueue, wire.KindQueue, queue)
}

// timerName validates a name of the given kind. The error refers to it as called.
func timerName(kind, called, value string) error {
	if err := wire.CheckName(kind, value); err != nil {
		return rejectTimers(reasonBadName, "%s: %s", called, strings.TrimPrefix(err.Error(), kind+": "))
	}
	return nil
}

// timersQuery reads the query, with errors in the envelope of the timer routes.
func timersQuery(c *httpapi.Exchange, names *wire.Names) (*wire.Fields, error) {
	values, err := c.Query()
	if err == nil {
		q := wire.ReadQuery(values, names.Lenient()) // those of a deletion are Strict
		if err = q.Err(); err == nil {
			return q, nil
		}
	}
	return nil, rejectTimers(reasonBadQuery, "%v", err)
}

// listTimerQueues handles GET /api/v1/resources/timers.
func (a *Routes) listTimerQueues(c *httpapi.Exchange, p *wire.Fields) error {
	after, limit := httpapi.PageToken(p, 0), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("timer queue list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.TimerQueues(ctx, c.Call.Scope(), after, limit)
	})
}

// listStuckTimers handles GET /api/v1/resources/timers/stuck.
func (a *Routes) listStuckTimers(c *httpapi.Exchange, p *wire.Fields) error {
	queue, limit := p.Name("queue", wire.KindQueue), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("stuck timer list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.StuckTimers(ctx, c.Call.Scope(), queue, limit)
	})
}
