package httpapi

import (
	"cmp"
	"context"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

func (a *API) addResourceRoutes() {
	a.addRead("/api/v1/resources/queues", ReadOnly, a.queueList())
	// A client that does not escape the slashes of a partition sends more segments.
	a.read("/api/v1/resources/queues/:queue/partitions/*", ReadOnly, a.getPartition)
	a.readWith("/api/v1/resources/queues/:queue", ReadOnly, wire.NewNames(includePartitions), a.getQueue)
	a.readWith("/api/v1/resources/queues/:queue/depth", ReadOnly, wire.NewNames("group", wire.KindGroup, includePartitions), a.queueDepth)
	a.read("/api/v1/resources/overview", ReadOnly, a.overview)
	a.read("/api/v1/resources/namespaces", ReadOnly, a.namespaces)
	a.read("/api/v1/resources/tasks", ReadOnly, a.tasks)
	a.route(http.MethodPost, "/api/v1/partitions/changed", ReadOnly, a.partitionsChanged)
	a.addPageRoutes()
}

// includePartitions is the parameter that, when false, leaves the list of partitions out of a response.
const includePartitions = "includePartitions"

// noQueue is the result that the procedures return for an unknown queue.
const noQueue = `{"error":"Queue not found"}`

// queueList handles GET /api/v1/resources/queues. Released clients send limit, namespace and task and
// get the whole list, so those apply only beside a parameter that asks for a page.
func (a *API) queueList() echo.HandlerFunc {
	whole := a.withQuery(wire.NewNames("stats", "sort", "name", "after").Ignoring("namespace", "task", "limit", "offset"), a.listQueues)
	page := a.withQuery(wire.NewNames("sort", "name", "after", "namespace", "task", "limit"), a.queuePage)
	return func(c echo.Context) error {
		if q := c.QueryParams(); q.Has("sort") || q.Has("name") || q.Has("after") {
			return page(c)
		}
		return whole(c)
	}
}

// listQueues responds with all queues.
func (a *API) listQueues(c echo.Context, p *wire.Fields) error {
	cached := p.WordOr("stats", "live", "live", "cached") == "cached"
	return a.procedure(c, "queue list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Store.ListQueues(ctx, a.tenant(c), cached)
	})
}

// getQueue handles GET /api/v1/resources/queues/:queue.
func (a *API) getQueue(c echo.Context, p *wire.Fields) error {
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
			return a.deps.Analytics.QueueTotals(ctx, a.tenant(c), queue)
		}
		return a.deps.Store.GetQueue(ctx, a.tenant(c), queue)
	})
}

// getPartition handles GET /api/v1/resources/queues/:queue/partitions/:partition.
func (a *API) getPartition(c echo.Context) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	partition, err := name(c, "*", wire.KindPartition)
	if err != nil {
		return err
	}
	return a.lookup(c, "partition lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Analytics.PartitionDetail(ctx, a.tenant(c), queue, partition)
	})
}

// queueDepth handles GET /api/v1/resources/queues/:queue/depth.
func (a *API) queueDepth(c echo.Context, p *wire.Fields) error {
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
		doc, err := depth(a.deps.Analytics, ctx, a.tenant(c), queue, group)
		if doc == nil && err == nil {
			return store.RawJSON(noQueue), nil
		}
		return doc, err
	})
}

// overview handles GET /api/v1/resources/overview.
func (a *API) overview(c echo.Context) error {
	return a.procedure(c, "overview", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Analytics.Overview(ctx, a.tenant(c))
	})
}

// namespaces handles GET /api/v1/resources/namespaces.
func (a *API) namespaces(c echo.Context) error {
	return a.procedure(c, "namespace list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Analytics.Namespaces(ctx, a.tenant(c))
	})
}

// tasks handles GET /api/v1/resources/tasks.
func (a *API) tasks(c echo.Context) error {
	return a.procedure(c, "task list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Analytics.Tasks(ctx, a.tenant(c))
	})
}

// partitionsChanged handles POST /api/v1/partitions/changed.
func (a *API) partitionsChanged(c echo.Context) error {
	return a.withBody(c, func(body []byte) error {
		requested, w, err := wire.ReadChanged(body)
		if err != nil {
			return err
		}
		a.warn(c, w)
		entries := make([]store.ChangedEntry, len(requested))
		for i, e := range requested {
			entries[i] = store.ChangedEntry(e)
		}
		return a.procedure(c, "partition list", func(ctx context.Context) (store.RawJSON, error) {
			return a.deps.Analytics.PartitionsChanged(ctx, a.tenant(c), entries, cmp.Or(a.cfg.FetchSafeFloor, FetchSafeFloorDefault))
		})
	})
}
