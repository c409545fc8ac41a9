package browse

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// Traces is the part of the store that the trace routes use.
type Traces interface {
	RecordTrace(ctx context.Context, t TraceRecord) (json.RawMessage, error)
	MessageTraces(ctx context.Context, tenant, partition uuid.UUID, txn string, p PageArgs) (json.RawMessage, error)
	TracesByName(ctx context.Context, scope sqlcall.Scope, name string, p PageArgs) (json.RawMessage, error)
	TraceNames(ctx context.Context, scope sqlcall.Scope, p PageArgs) (json.RawMessage, error)
}

const (
	// traceWorker is the worker that dashboards of the original system expect.
	traceWorker = "seg-rust"

	tracesLimitDefault     = 100
	traceNamesLimitDefault = 50
)

// kindTraceName identifies a trace name in error messages.
const kindTraceName = "traceName"

func (a *Routes) addTraceRoutes() {
	a.Handle(http.MethodPost, "/api/v1/traces", entry.WriteTrace, a.recordTrace).Finding(httpapi.Named)
	paged := wire.NewNames("limit", "offset", "after")
	a.ReadWith("/api/v1/traces/names", entry.Read, paged, a.traceNames).Finding(httpapi.Listed)
	a.ReadWith("/api/v1/traces/by-name/:traceName", entry.Read, paged, a.tracesByName).Finding(httpapi.Listed).Size = limits.Bulky
	a.ReadWith("/api/v1/traces/:partitionId/:transactionId", entry.Read, wire.NewNames("limit", "after"), a.messageTraces).Finding(httpapi.Named).Size = limits.Bulky
}

// recordTrace handles POST /api/v1/traces.
func (a *Routes) recordTrace(c *httpapi.Exchange) error {
	t, err := httpapi.Parse(c, ReadTrace)
	if err != nil {
		return err
	}
	partition, err := queues.ParsePartitionID(t.PartitionID)
	if err != nil {
		return wire.Invalid("partitionId: the UUID that a popped message carries is needed")
	}
	if err := c.Call.CheckIDs(c.Ctx(), partition); err != nil {
		return err
	}
	doc, err := a.Gate.Slots.Run(c.Ctx(), "trace", entry.ErrNotFound, func(ctx context.Context) (json.RawMessage, error) {
		return a.Traces.RecordTrace(ctx, TraceRecord{
			Tenant: c.Call.Tenant, PartitionID: t.PartitionID, TransactionID: t.TransactionID, ConsumerGroup: t.ConsumerGroup,
			EventType: t.EventType, Data: t.Data, WorkerID: traceWorker, Names: t.Names, Tenancy: a.Tenancy,
			Secret: a.Settings.PartitionEncrypts(ctx, a.Partitions, partition),
		})
	})
	if err != nil {
		return err
	}
	return c.Respond(http.StatusCreated, doc)
}

// messageTraces handles GET /api/v1/traces/:partitionId/:transactionId.
func (a *Routes) messageTraces(c *httpapi.Exchange, p *wire.Fields) error {
	at, err := httpapi.PathAddress(c)
	if err != nil {
		return err
	}
	page := PageArgs{Limit: p.Limit("limit", httpapi.PageLimitMax, 1, httpapi.PageLimitMax), After: httpapi.PageToken(p, 0)}
	if err := p.Err(); err != nil {
		return err
	}
	if !at.Exists {
		return c.Respond(http.StatusOK, []byte(`{"traces":[]}`))
	}
	return c.Procedure("trace lookup", func(ctx context.Context) (json.RawMessage, error) {
		return a.Traces.MessageTraces(ctx, c.Call.Tenant, at.Partition, at.TransactionID, page)
	})
}

// tracesByName handles GET /api/v1/traces/by-name/:traceName.
func (a *Routes) tracesByName(c *httpapi.Exchange, p *wire.Fields) error {
	traceName, err := httpapi.Unescape(c.Param("traceName"), kindTraceName)
	if err != nil {
		return err
	}
	if problem := entry.TextProblem(traceName); problem != "" {
		return wire.Invalid("%s: %s", kindTraceName, problem)
	}
	page, err := tracePage(p, tracesLimitDefault)
	if err != nil {
		return err
	}
	return c.Procedure("trace lookup", func(ctx context.Context) (json.RawMessage, error) {
		return a.Traces.TracesByName(ctx, c.Call.Scope(), traceName, page)
	})
}

// traceNames handles GET /api/v1/traces/names.
func (a *Routes) traceNames(c *httpapi.Exchange, p *wire.Fields) error {
	page, err := tracePage(p, traceNamesLimitDefault)
	if err != nil {
		return err
	}
	return c.Procedure("trace lookup", func(ctx context.Context) (json.RawMessage, error) {
		return a.Traces.TraceNames(ctx, c.Call.Scope(), page)
	})
}

func tracePage(p *wire.Fields, limit int) (PageArgs, error) {
	var page PageArgs
	page.Limit, page.Offset = httpapi.PageBounds(p, limit)
	page.After = httpapi.PageToken(p, page.Offset)
	return page, p.Err()
}
