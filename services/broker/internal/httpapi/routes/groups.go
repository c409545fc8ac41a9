package routes

import (
	"context"
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// Groups is the part of the store that reads consumer groups.
type Groups interface {
	Groups(ctx context.Context, tenant uuid.UUID) (store.RawJSON, error)
	LaggingLanes(ctx context.Context, tenant uuid.UUID, seconds, limit int) (store.RawJSON, error)
	GroupDetails(ctx context.Context, tenant uuid.UUID, p store.GroupPage) (store.RawJSON, error)
	CursorPage(ctx context.Context, tenant uuid.UUID, queue, group, state string, p store.SortedPage) (store.RawJSON, error)
}

const (
	// lagDefault is the lag, in seconds, at which a partition is listed as lagging.
	lagDefault = 3600
	lagMax     = 1<<31 - 1
	// groupPartitionsMax limits the partitions in one response about a group.
	groupPartitionsMax = 10_000
)

func (a *api) addGroupRoutes() {
	const root = "/api/v1/consumer-groups"
	a.read(root, entry.Read, a.listGroups)
	a.readWith(root+"/lagging", entry.Read, wire.NewNames("minLagSeconds", "limit"), a.laggingPartitions)
	a.readWith(root+"/:group", entry.Read, wire.NewNames("queue", "after", "limit"), a.groupDetails)
	deletion := wire.NewNames("deleteMetadata").Strict()
	a.Add(http.MethodDelete, root+"/:group", entry.Delete, rejectingBody(withQuery(deletion, a.deleteGroup)))
	a.route(http.MethodPost, root+"/:group/subscription", entry.ControlGroup, a.subscribe)
	a.Add(http.MethodDelete, root+"/:group/queues/:queue", entry.Delete, rejectingBody(withQuery(deletion, a.deleteGroupOfQueue)))
}

// listGroups handles GET /api/v1/consumer-groups.
func (a *api) listGroups(c *httpapi.Exchange) error {
	return a.procedure(c, "consumer group list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Groups.Groups(ctx, c.Call.Tenant)
	})
}

// laggingPartitions handles GET /api/v1/consumer-groups/lagging.
func (a *api) laggingPartitions(c *httpapi.Exchange, p *wire.Fields) error {
	seconds := p.Int("minLagSeconds", lagDefault, 0, lagMax)
	limit := wholeLimit(p, pageLimitMax, "only the longest lags are listed")
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "lag lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.Groups.LaggingLanes(ctx, c.Call.Tenant, seconds, limit)
	})
}

// groupDetails handles GET /api/v1/consumer-groups/:group.
func (a *api) groupDetails(c *httpapi.Exchange, p *wire.Fields) error {
	group, err := groupName(c)
	if err != nil {
		return err
	}
	page := store.GroupPage{
		Group: group, Queue: p.Name("queue", wire.KindQueue), After: p.Name("after", wire.KindPartition),
		Limit: wholeLimit(p, groupPartitionsMax, "continue with the parameters queue and after"),
	}
	if page.After != "" && page.Queue == "" {
		p.Reject("after", "needs a queue: it is the partition to go on behind")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "consumer group lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.Groups.GroupDetails(ctx, c.Call.Tenant, page)
	})
}

// subscribe handles POST /api/v1/consumer-groups/:group/subscription.
func (a *api) subscribe(c *httpapi.Exchange) error {
	group, err := groupName(c)
	if err != nil {
		return err
	}
	at, err := parse(c, wire.ReadSubscription)
	if err != nil {
		return err
	}
	return c.Result(a.Admin.Subscribe(c.Ctx(), c.Call, group, at))
}

// deleteGroup handles DELETE /api/v1/consumer-groups/:group.
func (a *api) deleteGroup(c *httpapi.Exchange, p *wire.Fields) error {
	group, err := groupName(c)
	if err != nil {
		return err
	}
	metadata := p.Bool("deleteMetadata", true)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Result(a.Admin.DeleteGroup(c.Ctx(), c.Call, group, metadata))
}

// deleteGroupOfQueue handles DELETE /api/v1/consumer-groups/:group/queues/:queue.
func (a *api) deleteGroupOfQueue(c *httpapi.Exchange, p *wire.Fields) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	metadata := p.Bool("deleteMetadata", true)
	if err := p.Err(); err != nil {
		return err
	}
	doc, err := a.Admin.DeleteGroupOfQueue(c.Ctx(), c.Call, queue, group, metadata)
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, extended(doc, struct {
		Queue string `json:"queueName"`
	}{queue}))
}
