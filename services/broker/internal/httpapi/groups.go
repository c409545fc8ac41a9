package httpapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"path"
	"time"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

// Groups is the part of the store that the consumer group routes use. Operations on many partitions
// run in steps, so that they never hold the locks of all partitions at once.
type Groups interface {
	Groups(ctx context.Context, tenant uuid.UUID) (store.RawJSON, error)
	LaggingLanes(ctx context.Context, tenant uuid.UUID, seconds, limit int) (store.RawJSON, error)
	GroupDetails(ctx context.Context, tenant uuid.UUID, p store.GroupPage) (store.RawJSON, error)
	CursorPage(ctx context.Context, tenant uuid.UUID, queue, group, state string, p store.SortedPage) (store.RawJSON, error)
	PreviewSeek(ctx context.Context, tenant uuid.UUID, queue string, partition *string, group string, to store.SeekTo) (store.RawJSON, error)
	Subscribe(ctx context.Context, tenant uuid.UUID, group string, at time.Time) (store.RawJSON, error)
	SeekStep(ctx context.Context, tenant uuid.UUID, queue, group string, to store.SeekTo, step store.GroupStep) (store.GroupStep, error)
	SeekPartition(ctx context.Context, tenant uuid.UUID, queue, partition, group string, to store.SeekTo) (store.RawJSON, error)
	GroupQueues(ctx context.Context, tenant uuid.UUID, group string) ([]string, error)
	DeleteGroupLabels(ctx context.Context, tenant uuid.UUID, group string, metadata bool) (store.GroupStep, error)
	DeleteGroupStep(ctx context.Context, tenant uuid.UUID, queue, group string, metadata bool, step store.GroupStep) (store.GroupStep, error)
}

// GroupListener is notified after cursors have been moved or removed and the change is committed.
type GroupListener interface {
	// CursorMoved reports one partition, and CursorsMoved all partitions of a queue. If
	// CursorsMoved fails, pops on this broker may notice the change late.
	CursorMoved(tenant uuid.UUID, queue, partition, group string)
	CursorsMoved(ctx context.Context, tenant uuid.UUID, queue, group string) error
	GroupDeleted(tenant uuid.UUID, queue, group string)
}

const (
	// lagDefault is the lag, in seconds, at which a partition is listed as lagging.
	lagDefault = 3600
	lagMax     = 1<<31 - 1
	// groupPartitionsMax limits the partitions in one response about a group.
	groupPartitionsMax = 10_000
	// repairTimeout limits the rescan of the queue that follows a seek.
	repairTimeout = 10 * time.Second
)

// repairWarning is added to the response of a seek if the rescan fails.
const repairWarning = "the cursors are moved, but the list of ready partitions could not be rebuilt: " +
	"waiting consumers may notice up to 30 s late"

func (a *API) addGroupRoutes() {
	const root = "/api/v1/consumer-groups"
	a.read(root, ReadOnly, a.listGroups)
	a.readWith(root+"/lagging", ReadOnly, wire.NewNames("minLagSeconds", "limit"), a.laggingPartitions)
	a.readWith(root+"/:group", ReadOnly, wire.NewNames("queue", "after", "limit"), a.groupDetails)
	deletion := wire.NewNames("deleteMetadata").Strict()
	a.add(http.MethodDelete, root+"/:group", Admin, a.rejectingBody(a.withQuery(deletion, a.deleteGroup)))
	a.route(http.MethodPost, root+"/:group/subscription", ReadWrite, a.subscribe)
	a.add(http.MethodDelete, root+"/:group/queues/:queue", Admin, a.rejectingBody(a.withQuery(deletion, a.deleteGroupOfQueue)))
	a.add(http.MethodPost, root+"/:group/queues/:queue/seek", ReadWrite, a.rejectingQuery(a.seekQueue))
	a.add(http.MethodPost, root+"/:group/queues/:queue/"+seekPreview, ReadWrite, a.rejectingQuery(a.seekQueue))
}

// listGroups handles GET /api/v1/consumer-groups.
func (a *API) listGroups(c echo.Context) error {
	return a.procedure(c, "consumer group list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Groups.Groups(ctx, a.tenant(c))
	})
}

// laggingPartitions handles GET /api/v1/consumer-groups/lagging.
func (a *API) laggingPartitions(c echo.Context, p *wire.Fields) error {
	seconds := p.Int("minLagSeconds", lagDefault, 0, lagMax)
	limit := wholeLimit(p, pageLimitMax, "only the longest lags are listed")
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "lag lookup", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Groups.LaggingLanes(ctx, a.tenant(c), seconds, limit)
	})
}

// groupDetails handles GET /api/v1/consumer-groups/:group.
func (a *API) groupDetails(c echo.Context, p *wire.Fields) error {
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
		return a.deps.Groups.GroupDetails(ctx, a.tenant(c), page)
	})
}

// subscribe handles POST /api/v1/consumer-groups/:group/subscription.
func (a *API) subscribe(c echo.Context) error {
	group, err := groupName(c)
	if err != nil {
		return err
	}
	return a.withBody(c, func(body []byte) error {
		at, w, err := wire.ReadSubscription(body)
		if err != nil {
			return err
		}
		a.warn(c, w)
		doc, err := a.manage(c.Request().Context(), "subscription update", func(ctx context.Context) (store.RawJSON, error) {
			return a.deps.Groups.Subscribe(ctx, a.tenant(c), group, at)
		})
		if err != nil {
			return err
		}
		return respond(c, statusOf(resultError(doc, errProcedure)), doc)
	})
}

var errOffsetInQueue = badRequest("bad body: an offset belongs to one partition: send it to .../partitions/{partition}/seek; " +
	"a seek in a whole queue takes toEnd, toStart or timestamp")

// seekPreview ends the path of a request that only reports what a seek would do. It is a route and
// not a member of the body, because a released broker would ignore the member and move the cursors.
const seekPreview = "seek-preview"

func isPreview(c echo.Context) bool { return path.Base(c.Request().URL.Path) == seekPreview }

// seekQueue handles POST /api/v1/consumer-groups/:group/queues/:queue/seek.
func (a *API) seekQueue(c echo.Context) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	return a.withBody(c, func(body []byte) error {
		s, w, err := wire.ReadSeek(body)
		if err != nil {
			return err
		}
		a.warn(c, w)
		if s.Offset != nil {
			return errOffsetInQueue
		}
		to, err := seekTo(s)
		if err != nil {
			return err
		}
		if isPreview(c) {
			return a.previewSeek(c, queue, nil, group, to)
		}
		doc, err := a.seekInSteps(c, queue, group, to)
		if err != nil {
			return err
		}
		status := statusOf(resultError(doc, errNotFound))
		if status == http.StatusOK {
			doc = a.repair(c, queue, group, doc)
		}
		return respond(c, status, doc)
	})
}

// seekInSteps moves all cursors of a group in a queue.
func (a *API) seekInSteps(c echo.Context, queue, group string, to store.SeekTo) (store.RawJSON, error) {
	tenant := a.tenant(c)
	step, err := a.inSteps(c, "seek", store.GroupStep{}, func(ctx context.Context, step store.GroupStep) (store.GroupStep, error) {
		return a.deps.Groups.SeekStep(ctx, tenant, queue, group, to, step)
	})
	if err != nil {
		a.deps.GroupListener.CursorMoved(tenant, queue, "", group) // earlier steps may have moved cursors
	}
	return step.Answer, err
}

// inSteps runs an operation from the given step to its last one. Each step waits for its own
// management slot.
func (a *API) inSteps(
	c echo.Context, verb string, step store.GroupStep, next func(context.Context, store.GroupStep) (store.GroupStep, error),
) (store.GroupStep, error) {
	for {
		_, err := a.manage(c.Request().Context(), verb, func(ctx context.Context) (_ store.RawJSON, err error) {
			step, err = next(ctx, step)
			return step.Answer, err
		})
		if err != nil || !step.More {
			return step, err
		}
	}
}

// repair updates this broker's hot list after a seek. The client waits for it, so that its next pop
// sees the new position, and gets a warning if the update fails.
func (a *API) repair(c echo.Context, queue, group string, doc store.RawJSON) store.RawJSON {
	// Continue even if the client disconnects, because the cursors have already moved.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Request().Context()), repairTimeout)
	defer cancel()
	err := a.deps.GroupListener.CursorsMoved(ctx, a.tenant(c), queue, group)
	if err == nil {
		return doc
	}
	a.deps.Log.WarnContext(ctx, "hot list not repaired after a seek", slog.String(logging.KeyTenant, a.tenant(c).String()), slog.String(logging.KeyQueue, queue),
		slog.String(logging.KeyGroup, group), logging.Err(err))
	return extended(doc, struct {
		Repaired bool   `json:"hotlistRepaired"`
		Warning  string `json:"warning"`
	}{false, repairWarning})
}

// seekPartition handles POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek.
func (a *API) seekPartition(c echo.Context, at store.Scope) error {
	group, queue, partition := at.Group, at.Queue, at.Partition
	return a.withBody(c, func(body []byte) error {
		s, w, err := wire.ReadSeek(body)
		if err != nil {
			return err
		}
		a.warn(c, w)
		s.ToEnd = s.ToEnd || s.Empty // Go clients send an empty body to mean the end
		to, err := seekTo(s)
		if err != nil {
			return err
		}
		if isPreview(c) {
			return a.previewSeek(c, queue, &partition, group, to)
		}
		tenant := a.tenant(c)
		doc, err := a.manage(c.Request().Context(), "seek", func(ctx context.Context) (store.RawJSON, error) {
			return a.deps.Groups.SeekPartition(ctx, tenant, queue, partition, group, to)
		})
		if err != nil {
			return err
		}
		status := statusOf(resultError(doc, errNotFound))
		if status == http.StatusOK {
			a.deps.GroupListener.CursorMoved(tenant, queue, partition, group)
		}
		return respond(c, status, doc)
	})
}

// previewSeek responds with what a seek would do. partition is nil for a whole queue.
func (a *API) previewSeek(c echo.Context, queue string, partition *string, group string, to store.SeekTo) error {
	return a.lookup(c, "seek preview", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Groups.PreviewSeek(ctx, a.tenant(c), queue, partition, group, to)
	})
}

// seekTo converts the body of a seek to the store's form.
func seekTo(s wire.Seek) (store.SeekTo, error) {
	if err := s.Check(); err != nil || s.ToEnd {
		return store.SeekTo{End: true}, err
	}
	at, _ := wire.ParseTime(s.Timestamp, time.Now()) // ReadSeek has checked it
	return store.SeekTo{At: at, Start: s.ToStart, Offset: s.Offset}, nil
}

// deleteGroup handles DELETE /api/v1/consumer-groups/:group.
func (a *API) deleteGroup(c echo.Context, p *wire.Fields) error {
	group, err := groupName(c)
	if err != nil {
		return err
	}
	metadata := p.Bool("deleteMetadata", true)
	if err := p.Err(); err != nil {
		return err
	}
	queues, step, err := a.deleteLabels(c, group, metadata)
	for i := 0; i < len(queues) && err == nil; i++ {
		step, err = a.deleteFromQueue(c, queues[i], group, metadata, step)
	}
	if err != nil {
		return err
	}
	return respond(c, http.StatusOK, step.Answer)
}

// deleteLabels removes a group's namespace and task subscriptions, so that they cannot add it to
// further queues, and then lists the queues that it is in.
func (a *API) deleteLabels(c echo.Context, group string, metadata bool) (queues []string, step store.GroupStep, err error) {
	tenant := a.tenant(c)
	_, err = a.manage(c.Request().Context(), deleteVerb, func(ctx context.Context) (store.RawJSON, error) {
		var err error
		if step, err = a.deps.Groups.DeleteGroupLabels(ctx, tenant, group, metadata); err != nil {
			return nil, err
		}
		queues, err = a.deps.Groups.GroupQueues(ctx, tenant, group)
		return step.Answer, err
	})
	return queues, step, err
}

const deleteVerb = "consumer group delete"

// deleteFromQueue removes a group from one queue.
func (a *API) deleteFromQueue(c echo.Context, queue, group string, metadata bool, step store.GroupStep) (store.GroupStep, error) {
	tenant := a.tenant(c)
	step, err := a.inSteps(c, deleteVerb, step, func(ctx context.Context, step store.GroupStep) (store.GroupStep, error) {
		return a.deps.Groups.DeleteGroupStep(ctx, tenant, queue, group, metadata, step)
	})
	a.deps.GroupListener.GroupDeleted(tenant, queue, group) // after an error as well: earlier steps have removed cursors
	return step, err
}

// deleteGroupOfQueue handles DELETE /api/v1/consumer-groups/:group/queues/:queue.
func (a *API) deleteGroupOfQueue(c echo.Context, p *wire.Fields) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	metadata := p.Bool("deleteMetadata", true)
	if err := p.Err(); err != nil {
		return err
	}
	step, err := a.deleteFromQueue(c, queue, group, metadata, store.GroupStep{})
	if err != nil {
		return err
	}
	return respond(c, http.StatusOK, extended(step.Answer, struct {
		Queue string `json:"queueName"`
	}{queue}))
}

// groupName returns the group in the path.
func groupName(c echo.Context) (string, error) {
	group, err := name(c, "group", wire.KindGroup)
	if err == nil && group == "" {
		err = badRequest("consumerGroup: missing in the path")
	}
	return group, err
}

// groupNames returns the group and the queue in the path.
func groupNames(c echo.Context) (group, queue string, err error) {
	if group, err = groupName(c); err != nil {
		return "", "", err
	}
	queue, err = name(c, "queue", wire.KindQueue)
	return group, queue, err
}

// extended returns the JSON object doc with the members of the struct more appended.
func extended(doc store.RawJSON, more any) store.RawJSON {
	members, err := json.Marshal(more)
	if err != nil || len(members) < 2 { // strings and booleans always encode
		return doc
	}
	return append(append(doc[:len(doc)-1:len(doc)-1], ','), members[1:]...)
}
