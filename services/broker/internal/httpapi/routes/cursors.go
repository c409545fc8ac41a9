package routes

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// seekPreview ends the path of a request that only reports what a seek would do. It is a route and
// not a member of the body, because a released broker would ignore the member and move the cursors.
const seekPreview = "seek-preview"

// lateWarning explains admin.Changed.Late.
const lateWarning = "the cursors are moved, but the list of ready partitions could not be rebuilt: " +
	"waiting consumers may notice up to 30 s late"

// stuckPageDefault is the page size of the list of held partitions.
const stuckPageDefault = 100

func (a *api) addCursorRoutes() {
	const root = "/api/v1/consumer-groups/:group/queues/:queue"
	a.Add(http.MethodPost, root+"/seek", entry.ControlGroup, onGroup(a.seekQueue))
	a.Add(http.MethodPost, root+"/"+seekPreview, entry.ControlGroup, onGroup(a.previewSeek))
	a.readWith(root+"/stuck", entry.Read, wire.NewNames("state", "partition", "limit", "offset", "after"), a.stuck)
	a.Add(http.MethodPost, root+"/pause", entry.ControlGroup, onGroup(a.pause))
	a.Add(http.MethodPost, root+"/resume", entry.ControlGroup, onGroup(a.resume))
	// A client that does not escape the slashes of a partition sends more segments.
	a.Add(http.MethodPost, root+"/partitions/*", entry.ControlGroup, onGroup(a.onPartition))
}

// scopeHandler serves a route for the group, the queue and any partition in its path.
type scopeHandler func(c *httpapi.Exchange, at admin.Scope) error

// onGroup reads the group and the queue in the path for h.
func onGroup(h scopeHandler) httpapi.Handler {
	return rejectingQuery(func(c *httpapi.Exchange) error {
		group, queue, err := groupNames(c)
		if err != nil {
			return err
		}
		return h(c, admin.Scope{Queue: queue, Group: group})
	})
}

// onPartition handles POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/:action.
func (a *api) onPartition(c *httpapi.Exchange, at admin.Scope) (err error) {
	path := strings.TrimSuffix(c.Param("*"), "/")
	slash := strings.LastIndexByte(path, '/')
	action := map[string]scopeHandler{
		"seek": a.seekPartition, seekPreview: a.previewSeek, "pause": a.pause, "resume": a.resume, "skip": a.skip,
	}[path[slash+1:]]
	if slash < 0 || action == nil {
		return httpapi.ErrNoRoute
	}
	if at.Partition, err = decodeName(path[:slash], wire.KindPartition); err != nil {
		return err
	}
	if at.Partition == "" && path[slash+1:] != "seek" { // it would mean the whole group; a seek gets 404
		return entry.Invalid("partition: missing in the path")
	}
	return action(c, at)
}

// seekQueue handles POST /api/v1/consumer-groups/:group/queues/:queue/seek.
func (a *api) seekQueue(c *httpapi.Exchange, at admin.Scope) error {
	seek, err := parse(c, wire.ReadSeek)
	if err != nil {
		return err
	}
	changed, err := a.Admin.SeekQueue(c.Ctx(), c.Call, at.Queue, at.Group, seek)
	return c.Result(changedBody(changed), err)
}

// seekPartition handles POST .../partitions/:partition/seek.
func (a *api) seekPartition(c *httpapi.Exchange, at admin.Scope) error {
	seek, err := parse(c, wire.ReadSeek)
	if err != nil {
		return err
	}
	seek.ToEnd = seek.ToEnd || seek.Empty // Go clients send an empty body to mean the end
	changed, err := a.Admin.SeekPartition(c.Ctx(), c.Call, at, seek)
	return c.Result(changedBody(changed), err)
}

// previewSeek handles POST .../seek-preview, of a queue and of a partition.
func (a *api) previewSeek(c *httpapi.Exchange, at admin.Scope) error {
	seek, err := parse(c, wire.ReadSeek)
	if err != nil {
		return err
	}
	seek.ToEnd = seek.ToEnd || seek.Empty && at.Partition != "" // as in seekPartition
	return c.Result(a.Admin.PreviewSeek(c.Ctx(), c.Call, at, seek))
}

// pause handles POST .../pause, of a group and of a partition.
func (a *api) pause(c *httpapi.Exchange, at admin.Scope) error {
	until, err := parseStrict(c, func(body []byte) (time.Time, error) { return wire.ReadPause(body, time.Now()) })
	if err != nil {
		return err
	}
	changed, err := a.Admin.Pause(c.Ctx(), c.Call, at, until)
	return c.Result(holdBody(c, changed), err)
}

// resume handles POST .../resume, of a group and of a partition.
func (a *api) resume(c *httpapi.Exchange, at admin.Scope) error {
	if err := noBody(c); err != nil {
		return err
	}
	changed, err := a.Admin.Resume(c.Ctx(), c.Call, at)
	return c.Result(holdBody(c, changed), err)
}

func changedBody(changed admin.Changed) store.RawJSON {
	if !changed.Late {
		return changed.Result
	}
	return extended(changed.Result, struct {
		Repaired bool   `json:"hotlistRepaired"`
		Warning  string `json:"warning"`
	}{false, lateWarning})
}

// holdBody is like changedBody for a pause or a resume, whose result may already have its one warning.
func holdBody(c *httpapi.Exchange, changed admin.Changed) store.RawJSON {
	var result struct {
		Warning string `json:"warning"`
	}
	if json.Unmarshal(changed.Result, &result) != nil || result.Warning == "" {
		return changedBody(changed)
	}
	c.Warn(wire.Warnings{result.Warning})
	return changed.Result
}

// skip handles POST .../partitions/:partition/skip.
func (a *api) skip(c *httpapi.Exchange, at admin.Scope) error {
	offset, err := parseStrict(c, wire.ReadSkip)
	if err != nil {
		return err
	}
	skipped, err := a.Admin.Skip(c.Ctx(), c.Call, at, offset)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, map[string]any{
		"success": true, "consumerGroup": at.Group, "queueName": at.Queue, "partitionName": at.Partition,
		"offset": skipped.Offset, "deadLettered": skipped.DeadLettered,
	})
}

// stuck handles GET /api/v1/consumer-groups/:group/queues/:queue/stuck.
func (a *api) stuck(c *httpapi.Exchange, p *wire.Fields) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	f := store.StuckFilter{
		Scope: store.Scope{Tenant: c.Call.Tenant, Queue: queue, Group: group, Partition: p.Name("partition", wire.KindPartition)},
		State: p.Word("state", "halted", "paused", "waiting"),
	}
	f.Limit, f.Offset = pageBounds(p, stuckPageDefault)
	f.After = pageToken(p, f.Offset)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "list of stuck partitions", func(ctx context.Context) (store.RawJSON, error) { return a.Holds.Stuck(ctx, f) })
}
