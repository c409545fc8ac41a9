package routes

import (
	"net/http"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

func (a *api) addQueueRoutes() {
	a.route(http.MethodPost, "/api/v1/configure", entry.Configure, a.configure)
	a.Add(http.MethodDelete, "/api/v1/resources/queues/:queue", entry.Delete, rejectingQuery(rejectingBody(a.deleteQueue)))
	a.Add(http.MethodPost, "/api/v1/resources/queues/:queue/purge", entry.Purge, rejectingQuery(a.purgeQueue))
}

// configure handles POST /api/v1/configure.
func (a *api) configure(c *httpapi.Exchange) error {
	req, err := parse(c, wire.ReadConfigure)
	if err != nil {
		return err
	}
	doc, warnings, err := a.Admin.Configure(c.Ctx(), c.Call, req)
	if len(warnings) > 0 {
		doc = extended(doc, map[string]any{"warnings": warnings})
	}
	return c.Result(doc, err)
}

// deleteQueue handles DELETE /api/v1/resources/queues/:queue.
func (a *api) deleteQueue(c *httpapi.Exchange) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	return c.Result(a.Admin.DeleteQueue(c.Ctx(), c.Call, queue))
}

// purgeQueue handles POST /api/v1/resources/queues/:queue/purge.
func (a *api) purgeQueue(c *httpapi.Exchange) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	req, err := parseStrict(c, wire.ReadPurge)
	if err != nil {
		return err
	}
	deleted, err := a.Admin.Purge(c.Ctx(), c.Call, queue, req)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, struct {
		Success   bool         `json:"success"`
		Queue     string       `json:"queue"`
		Partition *string      `json:"partition"`
		DryRun    bool         `json:"dryRun"`
		Deleted   admin.Purged `json:"deleted"`
	}{true, queue, orNull(req.Partition), req.DryRun, deleted})
}
