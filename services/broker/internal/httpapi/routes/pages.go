package routes

import (
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

const (
	// sortedPageDefault is the page size of the lists of queues, partitions, groups and cursors.
	sortedPageDefault = 100
	// retentionPartitionsMax limits the partitions that one page of the retention list examines.
	retentionPartitionsMax = 20_000

	badToken = `must be the "next" of an earlier page`
)

// addPageRoutes adds the lists that are read one page at a time.
func (a *api) addPageRoutes() {
	names := func(more ...string) *wire.Names { return wire.NewNames(append(more, "limit", "after")...) }
	a.readWith("/api/v1/resources/partitions", entry.Read, names("name", "contains", "queue"), a.partitionPage)
	a.readWith("/api/v1/resources/retention", entry.Read, names("name", "queue"), a.retentionPage)
	a.readWith("/api/v1/resources/consumer-groups", entry.Read, names("name", "queue", wire.KindGroup, "state", "sort"),
		a.groupPage(a.GroupList))
	a.readWith("/api/v1/consumer-groups/:group/queues/:queue/cursors", entry.Read, names("state", "sort"), a.cursorPage)
}

// sortedPage reads the parameters limit and after and, if the list has several orders, sort. The
// first order is the default.
func sortedPage(p *wire.Fields, sorts ...string) store.SortedPage {
	page := store.SortedPage{Limit: p.Limit("limit", sortedPageDefault, 1, pageLimitMax)}
	if len(sorts) > 0 {
		page.Sort = cmp.Or(p.Word("sort", sorts...), sorts[0])
	}
	if token := pageToken(p, 0); token != "" {
		rank, after, found := strings.Cut(token, ".")
		n, err := strconv.ParseInt(rank, 10, 64)
		if err != nil || !found {
			p.Reject("after", badToken)
		}
		page.Rank, page.After = n, after
	}
	return page
}

// nameFilter reads the parameter name, which holds part of a name.
func nameFilter(p *wire.Fields) string {
	text := p.Text("name")
	if problem := entry.TextProblem(text); problem != "" {
		p.Reject("name", "%s", problem)
	}
	return text
}

// queuePage handles GET /api/v1/resources/queues with sort, name or after.
func (a *api) queuePage(c *httpapi.Exchange, p *wire.Fields) error {
	f := store.QueueFilter{Contains: nameFilter(p), Namespace: p.Name("namespace", wire.KindNamespace), Task: p.Name("task", wire.KindTask)}
	page := sortedPage(p, "name", "pending", "lag", "deadLetters", "size", "partitions")
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "queue list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Analytics.QueuePage(ctx, c.Call.Tenant, f, page)
	})
}

// partitionPage handles GET /api/v1/resources/partitions.
func (a *api) partitionPage(c *httpapi.Exchange, p *wire.Fields) error {
	if text := searchText(p, "contains", containsBytesMax); text != "" {
		return a.searchPartitions(c, p, text)
	}
	queue, prefix, page := p.Name("queue", wire.KindQueue), p.Name("name", wire.KindPartition), sortedPage(p)
	if queue == "" && prefix == "" {
		p.Reject("name", "or queue is required")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "partition search", func(ctx context.Context) (store.RawJSON, error) {
		return a.Analytics.PartitionPage(ctx, c.Call.Tenant, queue, prefix, page)
	})
}

// retentionPage handles GET /api/v1/resources/retention.
func (a *api) retentionPage(c *httpapi.Exchange, p *wire.Fields) error {
	queue, contains, page := p.Name("queue", wire.KindQueue), nameFilter(p), sortedPage(p)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "retention list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Analytics.RetentionPage(ctx, c.Call.Tenant, queue, contains, page, retentionPartitionsMax)
	})
}

// groupPage handles GET /api/v1/resources/consumer-groups.
func (a *api) groupPage(list *admin.GroupList) queryHandler {
	return func(c *httpapi.Exchange, p *wire.Fields) error {
		q := admin.GroupQuery{
			Queue: p.Name("queue", wire.KindQueue), Group: p.Name(wire.KindGroup, wire.KindGroup), Contains: nameFilter(p),
			State: p.Word("state", admin.GroupStates...), Sort: p.Word("sort", admin.GroupSorts...),
			Limit: p.Limit("limit", sortedPageDefault, 1, pageLimitMax),
		}
		if token := p.Text("after"); token != "" {
			if q.After = admin.ParseGroupToken(token); q.After == nil {
				p.Reject("after", badToken)
			}
		}
		if err := p.Err(); err != nil {
			return err
		}
		return a.procedure(c, "consumer group list", func(ctx context.Context) (store.RawJSON, error) {
			page, err := list.Page(ctx, c.Call.Tenant, q)
			if err != nil {
				return nil, err
			}
			return json.Marshal(page)
		})
	}
}

// cursorPage handles GET /api/v1/consumer-groups/:group/queues/:queue/cursors.
func (a *api) cursorPage(c *httpapi.Exchange, p *wire.Fields) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	state := p.Word("state", "halted", "paused", "waiting", "leased", "pending", "caught_up")
	page := sortedPage(p, "lag", "pending", "name")
	if err := p.Err(); err != nil {
		return err
	}
	return a.lookup(c, "cursor list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Groups.CursorPage(ctx, c.Call.Tenant, queue, group, state, page)
	})
}
