package routes

import (
	"cmp"
	"context"
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// Queues is the part of the store that reads queues.
type Queues interface {
	ListQueues(ctx context.Context, tenant uuid.UUID, cached bool) (store.RawJSON, error)
	GetQueue(ctx context.Context, tenant uuid.UUID, queue string) (store.RawJSON, error)
}

func (a *api) addResourceRoutes() {
	a.AddRead("/api/v1/resources/queues", entry.Read, a.queueList())
	// A client that does not escape the slashes of a partition sends more segments.
	a.read("/api/v1/resources/queues/:queue/partitions/*", entry.Read, a.getPartition)
	a.readWith("/api/v1/resources/queues/:queue", entry.Read, wire.NewNames(includePartitions), a.getQueue)
	a.readWith("/api/v1/resources/queues/:queue/depth", entry.Read, wire.NewNames("group", wire.KindGroup, includePartitions), a.queueDepth)
	a.read("/api/v1/resources/overview", entry.Read, a.overview)
	a.read("/api/v1/resources/namespaces", entry.Read, a.namespaces)
	a.read("/api/v1/resources/tasks", entry.Read, a.tasks)
	a.route(http.MethodPost, "/api/v1/partitions/changed", entry.Read, a.partitionsChanged).Size = limits.Bulky
	a.read("/api/v1/staging", entry.Read, a.stagingBacklog)
}

// includePartitions is the parameter that, when false, leaves the list of partitions out of a response.
const includePartitions = "includePartitions"

// queueList handles GET /api/v1/resources/queues. Released clients send limit, namespace and task and
// get the whole list, so those apply only beside a parameter that asks for a page.
func (a *api) queueList() httpapi.Handler {
	whole := withQuery(wire.NewNames("stats", "sort", "name", "after").Ignoring("namespace", "task", "limit", "offset"), a.listQueues)
	page := withQuery(wire.NewNames("sort", "name", "after", "namespace", "task", "limit"), a.queuePage)
	return func(c *httpapi.Exchange) error {
		if q := c.QueryParams(); q.Has("sort") || q.Has("name") || q.Has("after") {
			return page(c)
		}
		return whole(c)
	}
}

// listQueues responds with all queues.
func (a *api) listQueues(c *httpapi.Exchange, p *wire.Fields) error {
	cached := p.WordOr("stats", "live", "live", "cached") == "cached"
	return a.procedure(c, "queue list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Queues.ListQueues(ctx, c.Call.Tenant, cached)
	})
}

// getQueue handles GET /api/v1/resources/queues/:queue.
func (a *api) getQueue(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	list := p.Bool(includePartitions, true)
	if err := p.Err(); err != nil {
		return err
	}
	return a.lookup(c, "queue lookup", func(ctx context.Context) (store.RawJSON, error) {
		if !list {
			return a.Analytics.QueueTotals(ctx, c.Call.Tenant, queue)
		}
		return a.Queues.GetQueue(ctx, c.Call.Tenant, queue)
	})
}

// getPartition handles GET /api/v1/resources/queues/:queue/partitions/:partition.
func (a *api) getPartition(c *httpapi.Exchange) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	partition, err := name(c, "*", wire.KindPartition)
	if err != nil {
		return err
	}
	return a.lookup(c, "partition lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.Analytics.PartitionDetail(ctx, c.Call.Tenant, queue, partition)
	})
}

// queueDepth handles GET /api/v1/resources/queues/:queue/depth.
func (a *api) queueDepth(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	group, depth := p.Name("group", "group"), Analytics.QueueDepth
	if other := p.Name(wire.KindGroup, wire.KindGroup); group == "" { // the name that all other routes use
		group = other
	} else if other != "" && other != group {
		p.Reject(wire.KindGroup, "contradicts group; send only one of them")
	}
	if !p.Bool(includePartitions, true) {
		depth = Analytics.QueueDepthTotals
	}
	if err := p.Err(); err != nil {
		return err
	}
	return a.lookup(c, "queue depth", func(ctx context.Context) (store.RawJSON, error) {
		doc, err := depth(a.Analytics, ctx, c.Call.Tenant, queue, group)
		if doc == nil && err == nil {
			return nil, admin.ErrNoQueue
		}
		return doc, err
	})
}

// overview handles GET /api/v1/resources/overview.
func (a *api) overview(c *httpapi.Exchange) error {
	return a.procedure(c, "overview", func(ctx context.Context) (store.RawJSON, error) {
		return a.Analytics.Overview(ctx, c.Call.Tenant)
	})
}

// namespaces handles GET /api/v1/resources/namespaces.
func (a *api) namespaces(c *httpapi.Exchange) error {
	return a.procedure(c, "namespace list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Analytics.Namespaces(ctx, c.Call.Tenant)
	})
}

// tasks handles GET /api/v1/resources/tasks.
func (a *api) tasks(c *httpapi.Exchange) error {
	return a.procedure(c, "task list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Analytics.Tasks(ctx, c.Call.Tenant)
	})
}

// partitionsChanged handles POST /api/v1/partitions/changed.
func (a *api) partitionsChanged(c *httpapi.Exchange) error {
	requested, err := parse(c, wire.ReadChanged)
	if err != nil {
		return err
	}
	entries := make([]store.ChangedEntry, len(requested))
	for i, e := range requested {
		entries[i] = store.ChangedEntry(e)
	}
	return c.Repeating(func() error {
		return a.procedure(c, "partition list", func(ctx context.Context) (store.RawJSON, error) {
			return a.Analytics.PartitionsChanged(ctx, c.Call.Tenant, entries, cmp.Or(a.FetchSafeFloor, fetchSafeFloorDefault))
		})
	})
}

// stagingBacklog handles GET /api/v1/staging.
func (a *api) stagingBacklog(c *httpapi.Exchange) error {
	return a.procedure(c, "staging backlog", func(ctx context.Context) (store.RawJSON, error) {
		return a.Store.StagingBacklog(ctx, c.Call.Tenant)
	})
}
