package httpapi

import (
	"context"
	"net/http"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/cache/partitions"
)

// Traces is the part of the store that the trace routes use.
type Traces interface {
	RecordTrace(ctx context.Context, t store.Trace) (store.RawJSON, error)
	MessageTraces(ctx context.Context, tenant, partition uuid.UUID, txn string, p store.PageArgs) (store.RawJSON, error)
	TracesByName(ctx context.Context, tenant uuid.UUID, name string, p store.PageArgs) (store.RawJSON, error)
	TraceNames(ctx context.Context, tenant uuid.UUID, p store.PageArgs) (store.RawJSON, error)
}

const (
	// traceWorker is the worker that dashboards of the original system expect.
	traceWorker = "seg-rust"

	tracesLimitDefault     = 100
	traceNamesLimitDefault = 50
)

// kindTraceName identifies a trace name in error messages.
const kindTraceName = "traceName"

func (a *API) addTraceRoutes() {
	a.route(http.MethodPost, "/api/v1/traces", ReadWrite, a.recordTrace)
	paged := wire.NewNames("limit", "offset", "after")
	a.readWith("/api/v1/traces/names", ReadOnly, paged, a.traceNames)
	a.readWith("/api/v1/traces/by-name/:traceName", ReadOnly, paged, a.tracesByName)
	a.readWith("/api/v1/traces/:partitionId/:transactionId", ReadOnly, wire.NewNames("limit", "after"), a.messageTraces)
}

// recordTrace handles POST /api/v1/traces.
func (a *API) recordTrace(c echo.Context) error {
	return a.withBody(c, func(body []byte) error {
		t, w, err := wire.ReadTrace(body)
		if err != nil {
			return err
		}
		if _, err := partitions.ParseID(t.PartitionID); err != nil {
			return badRequest("bad body: partitionId: the UUID that a popped message carries is needed")
		}
		a.warn(c, w)
		doc, err := a.manage(c.Request().Context(), "trace", func(ctx context.Context) (store.RawJSON, error) {
			return a.deps.Traces.RecordTrace(ctx, store.Trace{
				Tenant: a.tenant(c), PartitionID: t.PartitionID, TransactionID: t.TransactionID, ConsumerGroup: t.ConsumerGroup,
				EventType: t.EventType, Data: t.Data, WorkerID: traceWorker, Names: t.Names,
			})
		})
		if err != nil {
			return err
		}
		status := statusOf(resultError(doc, errNotFound))
		if status == http.StatusOK {
			status = http.StatusCreated
		}
		return respond(c, status, doc)
	})
}

// messageTraces handles GET /api/v1/traces/:partitionId/:transactionId.
func (a *API) messageTraces(c echo.Context, p *wire.Fields) error {
	at, err := addressOf(c)
	if err != nil {
		return err
	}
	page := store.PageArgs{Limit: p.Limit("limit", pageLimitMax, 1, pageLimitMax), After: pageToken(p, 0)}
	if err := p.Err(); err != nil {
		return err
	}
	if !at.exists {
		return respond(c, http.StatusOK, []byte(`{"traces":[]}`))
	}
	return a.procedure(c, "trace lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Traces.MessageTraces(ctx, a.tenant(c), at.partition, at.txn, page)
	})
}

// tracesByName handles GET /api/v1/traces/by-name/:traceName.
func (a *API) tracesByName(c echo.Context, p *wire.Fields) error {
	traceName, err := unescape(c.Param("traceName"), kindTraceName)
	if err != nil {
		return err
	}
	if problem := textProblem(traceName); problem != "" {
		return badRequest(kindTraceName + ": " + problem)
	}
	page, err := tracePage(p, tracesLimitDefault)
	if err != nil {
		return err
	}
	return a.procedure(c, "trace lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Traces.TracesByName(ctx, a.tenant(c), traceName, page)
	})
}

// traceNames handles GET /api/v1/traces/names.
func (a *API) traceNames(c echo.Context, p *wire.Fields) error {
	page, err := tracePage(p, traceNamesLimitDefault)
	if err != nil {
		return err
	}
	return a.procedure(c, "trace lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Traces.TraceNames(ctx, a.tenant(c), page)
	})
}

func tracePage(p *wire.Fields, limit int) (store.PageArgs, error) {
	var page store.PageArgs
	page.Limit, page.Offset = pageBounds(p, limit)
	page.After = pageToken(p, page.Offset)
	return page, p.Err()
}
