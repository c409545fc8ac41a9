package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// lagDefault is the lag, in seconds, at which a partition is listed as lagging.
	lagDefault = 3600
	lagMax     = 1<<31 - 1
	// groupPartitionsMax limits the partitions in one response about a group.
	groupPartitionsMax = 10_000
)

func (a *Routes) addGroupRoutes() {
	const root = "/api/v1/consumer-groups"
	a.Read(root, entry.Read, a.listGroups).Finding(httpapi.Listed)
	a.ReadWith(root+"/lagging", entry.Read, wire.NewNames("minLagSeconds", "limit"), a.laggingPartitions).Finding(httpapi.Listed)
	a.ReadWith(root+"/:group", entry.Read, wire.NewNames("queue", "after", wire.MemberOrdered, "limit"), a.groupDetails).Finding(httpapi.Listed)
	a.ReadWith("/api/v1/resources/consumer-groups", entry.Read, wire.NewNames("name", "queue", wire.KindGroup, "state", "sort", "limit", "after"), a.groupPage).Finding(httpapi.Named)
	a.ReadWith(root+"/:group/queues/:queue/cursors", entry.Read, wire.NewNames("state", "sort", "limit", "after"), a.cursorPage)
	a.ReadWith(root+"/:group/queues/:queue/workers", entry.Read, wire.NewNames("limit", "after"), a.workerPage)
	deletion := wire.NewNames("deleteMetadata").Strict()
	a.Add(http.MethodDelete, root+"/:group", entry.Delete, httpapi.RejectingBody(httpapi.WithQuery(deletion, a.deleteGroup))).Finding(httpapi.AllQueues)
	a.Handle(http.MethodPost, root+"/:group/subscription", entry.ControlGroup, a.subscribe).Finding(httpapi.AllQueues)
	a.Add(http.MethodDelete, root+"/:group/queues/:queue", entry.Delete, httpapi.RejectingBody(httpapi.WithQuery(deletion, a.deleteGroupOfQueue)))
}

// listGroups handles GET /api/v1/consumer-groups.
func (a *Routes) listGroups(c *httpapi.Exchange) error {
	return c.Procedure("consumer group list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.Groups(ctx, c.Call.Scope())
	})
}

// laggingPartitions handles GET /api/v1/consumer-groups/lagging.
func (a *Routes) laggingPartitions(c *httpapi.Exchange, p *wire.Fields) error {
	seconds := p.Int("minLagSeconds", lagDefault, 0, lagMax)
	limit := httpapi.WholeLimit(p, httpapi.PageLimitMax, "only the longest lags are listed")
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("lag lookup", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.LaggingLanes(ctx, c.Call.Scope(), seconds, limit)
	})
}

// groupDetails handles GET /api/v1/consumer-groups/:group.
func (a *Routes) groupDetails(c *httpapi.Exchange, p *wire.Fields) error {
	group, err := httpapi.PathGroup(c)
	if err != nil {
		return err
	}
	page := CursorFilter{
		Group: group, Queue: p.Name("queue", wire.KindQueue), After: p.Log(p.Name("after", wire.KindPartition)),
		Limit: httpapi.WholeLimit(p, groupPartitionsMax, "continue with the parameters queue and after"),
	}
	if page.After != "" && page.Queue == "" {
		p.Reject("after", "needs a queue: it is the partition to go on behind")
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("consumer group lookup", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.GroupDetails(ctx, c.Call.Scope(), page)
	})
}

// subscribe handles POST /api/v1/consumer-groups/:group/subscription.
func (a *Routes) subscribe(c *httpapi.Exchange) error {
	group, err := httpapi.PathGroup(c)
	if err != nil {
		return err
	}
	at, err := httpapi.Parse(c, ReadSubscription)
	if err != nil {
		return err
	}
	return c.Result(a.Admin.Subscribe(c.Ctx(), c.Call, group, at))
}

// deleteGroup handles DELETE /api/v1/consumer-groups/:group.
func (a *Routes) deleteGroup(c *httpapi.Exchange, p *wire.Fields) error {
	group, err := httpapi.PathGroup(c)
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
func (a *Routes) deleteGroupOfQueue(c *httpapi.Exchange, p *wire.Fields) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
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
	return c.RespondValue(http.StatusOK, struct {
		wire.Members
		Queue string `json:"queueName"`
	}{wire.MembersOf(doc), queue})
}

// groupPage handles GET /api/v1/resources/consumer-groups.
func (a *Routes) groupPage(c *httpapi.Exchange, p *wire.Fields) error {
	q := GroupQuery{
		Queue: p.Name("queue", wire.KindQueue), Group: p.Name(wire.KindGroup, wire.KindGroup), Contains: httpapi.NameFilter(p),
		State: p.Word("state", GroupStates...), Sort: p.Word("sort", GroupSorts...),
		Limit: p.Limit("limit", httpapi.PageDefault, 1, httpapi.PageLimitMax), Allowed: c.Call.Queues,
	}
	if token := p.Text("after"); token != "" {
		if q.After = ParseGroupToken(token); q.After == nil {
			p.Reject("after", httpapi.BadToken)
		}
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("consumer group list", func(ctx context.Context) (json.RawMessage, error) {
		page, err := a.GroupList.Page(ctx, c.Call.Tenant, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(page)
	})
}

// cursorPage handles GET /api/v1/consumer-groups/:group/queues/:queue/cursors.
func (a *Routes) cursorPage(c *httpapi.Exchange, p *wire.Fields) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	if err != nil {
		return err
	}
	state := p.Word("state", "halted", "paused", "waiting", "leased", "pending", "caught_up")
	page := httpapi.SortedPage(p, "lag", "pending", "name")
	if err := p.Err(); err != nil {
		return err
	}
	return c.Lookup("cursor list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.CursorPage(ctx, c.Call.Tenant, queue, group, state, page)
	})
}

// workerPage handles GET /api/v1/consumer-groups/:group/queues/:queue/workers.
func (a *Routes) workerPage(c *httpapi.Exchange, p *wire.Fields) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	p.Fail(err)
	limit, after := p.Limit("limit", httpapi.PageDefault, 1, httpapi.PageLimitMax), httpapi.PageToken(p, 0)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Lookup("worker list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.WorkerPage(ctx, c.Call.Tenant, queue, group, after, limit)
	})
}

// seekPreview ends the path of a request that only reports what a seek would do. It is a route and
// not a member of the body, because a released broker would ignore the member and move the cursors.
const seekPreview = "seek-preview"

// lateWarning explains Changed.Late.
const lateWarning = "the cursors are moved, but the list of ready partitions could not be rebuilt: " +
	"waiting consumers may notice up to 30 s late"

// stuckPageDefault is the page size of the list of held partitions.
const stuckPageDefault = 100

func (a *Routes) addCursorRoutes() {
	const root = "/api/v1/consumer-groups/:group/queues/:queue"
	a.Add(http.MethodPost, root+"/seek", entry.ControlGroup, onGroup(a.seekQueue))
	a.Add(http.MethodPost, root+"/"+seekPreview, entry.ControlGroup, onGroup(a.previewSeek))
	a.ReadWith(root+"/stuck", entry.Read, wire.NewNames("state", "partition", "limit", "offset", "after"), a.stuck)
	a.Add(http.MethodPost, root+"/pause", entry.ControlGroup, onGroup(a.pause))
	a.Add(http.MethodPost, root+"/resume", entry.ControlGroup, onGroup(a.resume))
	// A client that does not escape the slashes of a partition sends more segments.
	a.Add(http.MethodPost, root+"/partitions/*", entry.ControlGroup, onGroup(a.onPartition))
}

// scopeHandler serves a route for the group, the queue and any partition in its path.
type scopeHandler func(c *httpapi.Exchange, at Scope) error

// onGroup reads the group and the queue in the path for h.
func onGroup(h scopeHandler) httpapi.Handler {
	return httpapi.RejectingQuery(func(c *httpapi.Exchange) error {
		group, queue, err := httpapi.PathGroupAndQueue(c)
		if err != nil {
			return err
		}
		return h(c, Scope{Queue: queue, Group: group})
	})
}

// onPartition handles POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/:action.
func (a *Routes) onPartition(c *httpapi.Exchange, at Scope) (err error) {
	path := strings.TrimSuffix(c.Param("*"), "/")
	slash := strings.LastIndexByte(path, '/')
	action := map[string]scopeHandler{
		"seek": a.seekPartition, seekPreview: a.previewSeek, "pause": a.pause, "resume": a.resume, "skip": a.skip,
	}[path[slash+1:]]
	if slash < 0 || action == nil {
		return httpapi.ErrNoRoute
	}
	if at.Partition, err = httpapi.DecodeName(path[:slash], wire.KindPartition); err != nil {
		return err
	}
	if at.Partition == "" && path[slash+1:] != "seek" { // it would mean the whole group; a seek gets 404
		return wire.Invalid("partition: missing in the path")
	}
	return action(c, at)
}

// seekQueue handles POST /api/v1/consumer-groups/:group/queues/:queue/seek.
func (a *Routes) seekQueue(c *httpapi.Exchange, at Scope) error {
	seek, err := httpapi.Parse(c, ReadSeek)
	if err != nil {
		return err
	}
	changed, err := a.Admin.SeekQueue(c.Ctx(), c.Call, at.Queue, at.Group, seek)
	return respondChanged(c, changed, err)
}

// seekPartition handles POST .../partitions/:partition/seek.
func (a *Routes) seekPartition(c *httpapi.Exchange, at Scope) error {
	seek, err := httpapi.Parse(c, ReadSeek)
	if err != nil {
		return err
	}
	seek.ToEnd = seek.ToEnd || seek.Empty // Go clients send an empty body to mean the end
	changed, err := a.Admin.SeekPartition(c.Ctx(), c.Call, at, seek)
	return respondChanged(c, changed, err)
}

// previewSeek handles POST .../seek-preview, of a queue and of a partition.
func (a *Routes) previewSeek(c *httpapi.Exchange, at Scope) error {
	seek, err := httpapi.Parse(c, ReadSeek)
	if err != nil {
		return err
	}
	seek.ToEnd = seek.ToEnd || seek.Empty && at.Partition != "" // as in seekPartition
	return c.Result(a.Admin.PreviewSeek(c.Ctx(), c.Call, at, seek))
}

// pause handles POST .../pause, of a group and of a partition.
func (a *Routes) pause(c *httpapi.Exchange, at Scope) error {
	until, err := httpapi.ParseStrict(c, func(body []byte) (time.Time, error) { return ReadPause(body, time.Now()) })
	if err != nil {
		return err
	}
	changed, err := a.Admin.Pause(c.Ctx(), c.Call, at, until)
	return respondPaused(c, changed, err)
}

// resume handles POST .../resume, of a group and of a partition.
func (a *Routes) resume(c *httpapi.Exchange, at Scope) error {
	waiting, err := httpapi.ParseStrict(c, readResume)
	if err != nil {
		return err
	}
	changed, err := a.Admin.Resume(c.Ctx(), c.Call, at, waiting)
	return respondPaused(c, changed, err)
}

var resumeNames = wire.NewNames("waiting").Strict()

func readResume(body []byte) (waiting bool, err error) {
	f := wire.ReadOptionalObject(body, resumeNames)
	return f.Bool("waiting", false), f.Err()
}

func respondChanged(c *httpapi.Exchange, changed Changed, err error) error {
	if err != nil || !changed.Late {
		return c.Result(changed.Result, err)
	}
	return c.RespondValue(http.StatusOK, struct {
		wire.Members
		Repaired bool   `json:"hotlistRepaired"`
		Warning  string `json:"warning"`
	}{wire.MembersOf(changed.Result), false, lateWarning})
}

// respondPaused is like respondChanged for a pause or a resume, whose result may already have its one warning.
func respondPaused(c *httpapi.Exchange, changed Changed, err error) error {
	var result struct {
		Warning string `json:"warning"`
	}
	if err != nil || json.Unmarshal(changed.Result, &result) != nil || result.Warning == "" {
		return respondChanged(c, changed, err)
	}
	c.Warn(wire.Warnings{result.Warning})
	return c.Respond(http.StatusOK, changed.Result)
}

// skip handles POST .../partitions/:partition/skip.
func (a *Routes) skip(c *httpapi.Exchange, at Scope) error {
	skip, err := httpapi.ParseStrict(c, ReadSkip)
	if err != nil {
		return err
	}
	skipped, err := a.Admin.Skip(c.Ctx(), c.Call, at, skip)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, map[string]any{
		"success": true, "consumerGroup": at.Group, "queueName": at.Queue, "partitionName": at.Partition,
		"offset": skipped.Offset, "deadLettered": skipped.DeadLettered,
	})
}

// stuck handles GET /api/v1/consumer-groups/:group/queues/:queue/stuck.
func (a *Routes) stuck(c *httpapi.Exchange, p *wire.Fields) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	if err != nil {
		return err
	}
	f := StuckFilter{
		TenantScope: TenantScope{Tenant: c.Call.Tenant, Queue: queue, Group: group, Partition: p.Name("partition", wire.KindPartition)},
		State:       p.Word("state", "halted", "paused", "waiting", "expiring", "running"),
	}
	f.Limit, f.Offset = httpapi.PageBounds(p, stuckPageDefault)
	f.After = httpapi.PageToken(p, f.Offset)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("list of stuck partitions", func(ctx context.Context) (json.RawMessage, error) { return a.Heads.Stuck(ctx, f) })
}
