package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/holds"
)

// Pauses is the part of the store that pauses and resumes consumer groups.
type Pauses interface {
	Pause(ctx context.Context, at store.Scope, until time.Time) (store.RawJSON, error)
	ResumePartition(ctx context.Context, at store.Scope) (store.RawJSON, error)
	ResumeStep(ctx context.Context, at store.Scope, step store.GroupStep) (store.GroupStep, error)
}

// Holds lists held partitions and skips messages. It rejects a request with a *holds.RejectedError.
type Holds interface {
	Stuck(ctx context.Context, f store.StuckFilter) ([]byte, error)
	Skip(ctx context.Context, at store.Scope, offset *int64) (holds.Skipped, error)
}

// stuckPageDefault is the page size of the list of held partitions.
const stuckPageDefault = 100

func (a *API) addHoldRoutes() {
	const root = "/api/v1/consumer-groups/:group/queues/:queue"
	a.readWith(root+"/stuck", ReadOnly, wire.NewNames("state", "partition", "limit", "offset", "after"), a.stuck)
	a.add(http.MethodPost, root+"/pause", ReadWrite, a.rejectingQuery(a.onGroup(a.pause)))
	a.add(http.MethodPost, root+"/resume", ReadWrite, a.rejectingQuery(a.rejectingBody(a.onGroup(a.resumeGroup))))
	// A client that does not escape the slashes of a partition sends more segments.
	a.add(http.MethodPost, root+"/partitions/*", ReadWrite, a.rejectingQuery(a.onGroup(a.onPartition)))
}

// scopeHandler serves a route for the group, the queue and any partition in its path.
type scopeHandler func(c echo.Context, at store.Scope) error

// onGroup reads the group and the queue in the path for h.
func (a *API) onGroup(h scopeHandler) echo.HandlerFunc {
	return func(c echo.Context) error {
		group, queue, err := groupNames(c)
		if err != nil {
			return err
		}
		return h(c, store.Scope{Tenant: a.tenant(c), Queue: queue, Group: group})
	}
}

// onPartition handles POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/:action.
func (a *API) onPartition(c echo.Context, at store.Scope) (err error) {
	path := strings.TrimSuffix(c.Param("*"), "/")
	slash := strings.LastIndexByte(path, '/')
	action := map[string]scopeHandler{
		"seek": a.seekPartition, seekPreview: a.seekPartition, "pause": a.pause, "resume": a.resumePartition, "skip": a.skip,
	}[path[slash+1:]]
	if slash < 0 || action == nil {
		return errNoRoute
	}
	if at.Partition, err = unescape(path[:slash], wire.KindPartition); err != nil {
		return err
	}
	if err := wire.CheckName(wire.KindPartition, at.Partition); err != nil {
		return err
	}
	if at.Partition == "" && path[slash+1:] != "seek" { // it would mean the whole group; a seek answers 404
		return badRequest("partition: missing in the path")
	}
	return action(c, at)
}

// pause handles POST .../pause, of a group and of a partition.
func (a *API) pause(c echo.Context, at store.Scope) error {
	return a.withBody(c, func(body []byte) error {
		until, err := wire.ReadPause(body, time.Now())
		if err != nil {
			return err
		}
		doc, err := a.manage(c.Request().Context(), "pause", func(ctx context.Context) (store.RawJSON, error) {
			return a.deps.Pauses.Pause(ctx, at, until)
		})
		if err != nil {
			return err
		}
		return a.holdChanged(c, at, doc)
	})
}

// resumeGroup handles POST /api/v1/consumer-groups/:group/queues/:queue/resume.
func (a *API) resumeGroup(c echo.Context, at store.Scope) error {
	step, err := a.inSteps(c, "resume", store.GroupStep{}, func(ctx context.Context, step store.GroupStep) (store.GroupStep, error) {
		return a.deps.Pauses.ResumeStep(ctx, at, step)
	})
	if err != nil {
		a.deps.GroupListener.CursorMoved(at.Tenant, at.Queue, "", at.Group) // earlier steps may have ended halts
		return err
	}
	return a.holdChanged(c, at, step.Answer)
}

// resumePartition handles POST .../partitions/:partition/resume.
func (a *API) resumePartition(c echo.Context, at store.Scope) error {
	return a.rejectingBody(func(c echo.Context) error {
		doc, err := a.manage(c.Request().Context(), "resume", func(ctx context.Context) (store.RawJSON, error) {
			return a.deps.Pauses.ResumePartition(ctx, at)
		})
		if err != nil {
			return err
		}
		return a.holdChanged(c, at, doc)
	})(c)
}

// holdChanged announces a pause or a resume and sends its result. A pause is announced because it may
// end earlier than the one that it replaces.
func (a *API) holdChanged(c echo.Context, at store.Scope, doc store.RawJSON) error {
	if err := resultError(doc, errNotFound); err != nil {
		return respond(c, statusOf(err), doc)
	}
	var result struct {
		Warning string `json:"warning"`
	}
	if json.Unmarshal(doc, &result) == nil && result.Warning != "" {
		a.warn(c, wire.Warnings{result.Warning})
	}
	if at.Partition != "" {
		a.deps.GroupListener.CursorMoved(at.Tenant, at.Queue, at.Partition, at.Group)
	} else if repaired := a.repair(c, at.Queue, at.Group, doc); result.Warning == "" { // a response has one warning
		doc = repaired
	}
	return respond(c, http.StatusOK, doc)
}

// skip handles POST .../partitions/:partition/skip.
func (a *API) skip(c echo.Context, at store.Scope) error {
	return a.withBody(c, func(body []byte) error {
		offset, err := wire.ReadSkip(body)
		if err != nil {
			return err
		}
		doc, err := a.manage(c.Request().Context(), "skip", func(ctx context.Context) (store.RawJSON, error) {
			skipped, err := a.deps.Holds.Skip(ctx, at, offset)
			if err != nil {
				return nil, err
			}
			return json.Marshal(map[string]any{
				"success": true, "consumerGroup": at.Group, "queueName": at.Queue, "partitionName": at.Partition,
				"offset": skipped.Offset, "deadLettered": skipped.DeadLettered,
			})
		})
		if err != nil {
			return err
		}
		return respond(c, http.StatusOK, doc)
	})
}

// stuck handles GET /api/v1/consumer-groups/:group/queues/:queue/stuck.
func (a *API) stuck(c echo.Context, p *wire.Fields) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	f := store.StuckFilter{
		Scope: store.Scope{Tenant: a.tenant(c), Queue: queue, Group: group, Partition: p.Name("partition", wire.KindPartition)},
		State: p.Word("state", "halted", "paused", "waiting"),
	}
	f.Limit, f.Offset = pageBounds(p, stuckPageDefault)
	f.After = pageToken(p, f.Offset)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "list of stuck partitions", func(ctx context.Context) (store.RawJSON, error) { return a.deps.Holds.Stuck(ctx, f) })
}
