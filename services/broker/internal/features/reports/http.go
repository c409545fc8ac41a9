package reports

import (
	"context"
	"encoding/json"
	"math"
	"net/http"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/spool"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/buildinfo"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build adds the routes, and returns what supplies the metrics of the installation. sp is nil without a spool.
func Build(c *core.Core, api *httpapi.API, sp *spool.Spool) *Scrape {
	db := Database{c.DB.DB}
	(&Routes{
		API: api, Store: db, Queues: db, Pool: c.DB,
		Prometheus: c.Telemetry.Handler(c.Logger), Version: buildinfo.Version(), Sink: c.Config.Sink, Tenancy: c.Config.Security.Tenancy(),
	}).Register()
	return NewScrape(c.Config.Metrics.MaxQueues, ScrapeDeps{
		Store: db, Waiting: c.Counters.Waiting, Away: sp.Away, Meter: c.Meter("scrape"), Log: c.Logger,
	})
}

// Routes serves the routes that describe queues, statistics and the health of the broker.
type Routes struct {
	*httpapi.API
	Store      Database
	Queues     Queues
	Pool       Pool
	Prometheus http.Handler
	Version    string
	Sink       config.Sink
	Tenancy    bool

	began time.Time
}

// Queues is the part of the store that reads queues.
type Queues interface {
	ListQueues(ctx context.Context, scope sqlcall.Scope, l QueueList) (json.RawMessage, error)
	GetQueue(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error)
}

// Register adds the routes.
func (a *Routes) Register() {
	a.began = time.Now()
	a.addAnalyticsRoutes()
	a.addHealthRoutes()
	a.ReadWith("/api/v1/resources/retention", entry.Read, wire.NewNames("name", "queue", "limit", "after"), a.retentionPage).Finding(httpapi.Listed)
	a.AddRead("/api/v1/resources/queues", entry.Read, a.queueList()).Finding(httpapi.Listed)
	// A client that does not escape the slashes of a partition sends more segments.
	a.ReadWith("/api/v1/resources/queues/:queue/partitions/*", entry.Read, wire.NewNames(wire.MemberOrdered), a.getPartition)
	a.ReadWith("/api/v1/resources/queues/:queue", entry.Read, wire.NewNames(includePartitions), a.getQueue)
	a.ReadWith("/api/v1/resources/queues/:queue/depth", entry.Read, wire.NewNames("group", wire.KindGroup, includePartitions), a.queueDepth)
	a.Read("/api/v1/resources/overview", entry.Read, a.overview).Finding(httpapi.Listed)
	a.Read("/api/v1/resources/namespaces", entry.Read, a.namespaces).Finding(httpapi.Listed)
	a.Read("/api/v1/resources/tasks", entry.Read, a.tasks).Finding(httpapi.Listed)
	a.Handle(http.MethodPost, "/api/v1/partitions/changed", entry.Read, a.partitionsChanged).Finding(httpapi.Named).Size = limits.Bulky
	a.Read("/api/v1/staging", entry.Read, a.stagingBacklog).Finding(httpapi.Listed)
}

// includePartitions is the parameter that, when false, leaves the list of partitions out of a response.
const includePartitions = "includePartitions"

// queueList handles GET /api/v1/resources/queues. Some parameters ask for a page of the stored statistics.
func (a *Routes) queueList() httpapi.Handler {
	whole := httpapi.WithQuery(wire.NewNames("stats", "sort", "name", "after", "namespace", "task", "limit", "offset"), a.listQueues)
	page := httpapi.WithQuery(wire.NewNames("sort", "name", "after", "namespace", "task", "limit"), a.queuePage)
	return func(c *httpapi.Exchange) error {
		if q := c.QueryParams(); q.Has("sort") || q.Has("name") || q.Has("after") {
			return page(c)
		}
		return whole(c)
	}
}

// listQueues responds with the queues by name, with live counts.
func (a *Routes) listQueues(c *httpapi.Exchange, p *wire.Fields) error {
	list := QueueList{
		Namespace: p.Name("namespace", wire.KindNamespace), Task: p.Name("task", wire.KindTask),
		Limit: p.Limit("limit", 0, 1, math.MaxInt32), Offset: p.Int("offset", 0, 0, math.MaxInt32),
		Cached: p.Word("stats", "live", "cached") == "cached",
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("queue list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Queues.ListQueues(ctx, c.Call.Scope(), list)
	})
}

// getQueue handles GET /api/v1/resources/queues/:queue.
func (a *Routes) getQueue(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	list := p.Bool(includePartitions, true)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Lookup("queue lookup", func(ctx context.Context) (json.RawMessage, error) {
		if !list {
			return a.Store.QueueTotals(ctx, c.Call.Tenant, queue)
		}
		return a.Queues.GetQueue(ctx, c.Call.Tenant, queue)
	})
}

// getPartition handles GET /api/v1/resources/queues/:queue/partitions/:partition.
func (a *Routes) getPartition(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	partition, err := httpapi.PathName(c, "*", wire.KindPartition)
	if err != nil {
		return err
	}
	if partition = p.Log(partition); p.Err() != nil {
		return p.Err()
	}
	return c.Lookup("partition lookup", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.PartitionDetail(ctx, c.Call.Tenant, queue, partition)
	})
}

// queueDepth handles GET /api/v1/resources/queues/:queue/depth.
func (a *Routes) queueDepth(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	group, depth := p.Name("group", "group"), Database.QueueDepth
	if other := p.Name(wire.KindGroup, wire.KindGroup); group == "" { // the name that all other routes use
		group = other
	} else if other != "" && other != group {
		p.Reject(wire.KindGroup, "contradicts group; send only one of them")
	}
	if !p.Bool(includePartitions, true) {
		depth = Database.QueueDepthTotals
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Lookup("queue depth", func(ctx context.Context) (json.RawMessage, error) {
		doc, err := depth(a.Store, ctx, c.Call.Tenant, queue, group)
		if doc == nil && err == nil {
			return nil, entry.ErrNoQueue
		}
		return doc, err
	})
}

// overview handles GET /api/v1/resources/overview.
func (a *Routes) overview(c *httpapi.Exchange) error {
	return c.Procedure("overview", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.Overview(ctx, c.Call.Scope(), a.Tenancy)
	})
}

// namespaces handles GET /api/v1/resources/namespaces.
func (a *Routes) namespaces(c *httpapi.Exchange) error {
	return c.Procedure("namespace list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.Namespaces(ctx, c.Call.Scope())
	})
}

// tasks handles GET /api/v1/resources/tasks.
func (a *Routes) tasks(c *httpapi.Exchange) error {
	return c.Procedure("task list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.Tasks(ctx, c.Call.Scope())
	})
}

// partitionsChanged handles POST /api/v1/partitions/changed.
func (a *Routes) partitionsChanged(c *httpapi.Exchange) error {
	entries, err := httpapi.Parse(c, ReadChanged)
	if err != nil {
		return err
	}
	if err := entry.CheckQueuesOf(c.Call, entries, func(e *ChangedEntry) string { return e.Queue }); err != nil {
		return err
	}
	return c.Repeating(func() error {
		return c.Procedure("partition list", func(ctx context.Context) (json.RawMessage, error) {
			return a.Store.PartitionsChanged(ctx, c.Call.Tenant, entries, a.Sink.SafeFloor)
		})
	})
}

// stagingBacklog handles GET /api/v1/staging.
func (a *Routes) stagingBacklog(c *httpapi.Exchange) error {
	return c.Procedure("staging backlog", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.StagingBacklog(ctx, c.Call.Scope())
	})
}

// queuePage handles GET /api/v1/resources/queues with sort, name or after.
func (a *Routes) queuePage(c *httpapi.Exchange, p *wire.Fields) error {
	f := QueueFilter{Contains: httpapi.NameFilter(p), Namespace: p.Name("namespace", wire.KindNamespace), Task: p.Name("task", wire.KindTask)}
	page := httpapi.SortedPage(p, "name", "pending", "lag", "deadLetters", "size", "partitions")
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("queue list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.QueuePage(ctx, c.Call.Scope(), f, page)
	})
}

// retentionPage handles GET /api/v1/resources/retention.
func (a *Routes) retentionPage(c *httpapi.Exchange, p *wire.Fields) error {
	queue, contains, page := p.Name("queue", wire.KindQueue), httpapi.NameFilter(p), httpapi.SortedPage(p)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("retention list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.RetentionPage(ctx, c.Call.Scope(), queue, contains, page, retentionPartitionsMax)
	})
}

// retentionPartitionsMax limits the partitions that one page of the retention list examines.
const retentionPartitionsMax = 20_000
