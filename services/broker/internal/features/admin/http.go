package admin

import (
	"context"
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/spool"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build returns the Service and adds its routes. sp is nil without a spool.
func Build(c *core.Core, api *httpapi.API, sp *spool.Spool) *Service {
	db := Database{c.DB.DB}
	heads, groups := &Heads{c}, NewGroupList(db)
	c.OnReset(groups.Reset)
	s := New(Deps{
		DB: c.DB.DB, Queues: db, Groups: db, DeadLetters: db, Heads: heads, Modes: c.Modes, Switches: c.Quotas,
		Mover: settle.NewReplayer(c.Config.Engine.PushDeadline, settle.ReplayDeps{
			Store: settle.ReplayDatabase{Store: c.Store, DB: c.DB.DB}, Packer: c.Packer, Settings: c.Settings, IDs: c.IDs, Announcer: c.Announcer, Counters: c.Counters,
		}),
		Announcer: c.Announcer, GroupListener: c.Announcer, Slots: c.Gate.Slots, Admission: c.Admission,
		FlushPolls: c.Pops.Consumers.Flush, Logger: c.Logger,
	})
	(&Routes{
		API: api, Admin: s, Store: db, DeadLetters: db, GroupList: groups, Heads: heads, Modes: c.Modes, Switches: c.Quotas,
		Spool: sp, Health: c.DB.Health, Notify: c.Announcer.Wake, MeshStats: c.Mesh.Stats,
	}).Register()
	return s
}

// Routes serves the routes that administer queues, groups, dead letters and modes.
type Routes struct {
	*httpapi.API
	Admin       *Service
	Store       Database
	DeadLetters DeadLetterLists
	GroupList   *GroupList
	Heads       *Heads
	Modes       *limits.Modes
	Switches    *limits.Quotas
	Spool       *spool.Spool // nil without one
	// Health makes a round trip to the database.
	Health func(ctx context.Context) error
	// Notify is called when another process reports that it wrote messages. The partition is empty
	// if it is unknown.
	Notify    func(tenant uuid.UUID, queue, partition string)
	MeshStats func() any // ready for JSON encoding
}

// Register adds the routes.
func (a *Routes) Register() {
	a.addGroupRoutes()
	a.addCursorRoutes()
	a.addLimitRoutes()
	a.addDeadLetterRoutes()
	a.addDefaultsRoutes()
	a.addModeRoutes()
	a.addInternalRoutes()
	a.Handle(http.MethodPost, "/api/v1/configure", entry.Configure, a.configure).Finding(httpapi.Named)
	a.Add(http.MethodDelete, "/api/v1/resources/queues/:queue", entry.Delete, httpapi.RejectingQuery(httpapi.RejectingBody(a.deleteQueue)))
	a.Add(http.MethodDelete, "/api/v1/resources/queues/:queue/encryption", entry.EndEncryption, httpapi.RejectingQuery(httpapi.RejectingBody(a.endEncryption)))
	a.Add(http.MethodPost, "/api/v1/resources/queues/:queue/purge", entry.Purge, httpapi.RejectingQuery(a.purgeQueue))
}

// configure handles POST /api/v1/configure.
func (a *Routes) configure(c *httpapi.Exchange) error {
	req, err := httpapi.Parse(c, queues.ReadConfigure)
	if err != nil {
		return err
	}
	doc, warnings, err := a.Admin.Configure(c.Ctx(), c.Call, req)
	if err != nil {
		return err
	}
	return respondConfigured(c, doc, warnings)
}

// respondConfigured sends the result of a change of options, with any warnings.
func respondConfigured(c *httpapi.Exchange, result []byte, warnings []queues.OptionWarning) error {
	if len(warnings) == 0 {
		return c.Respond(http.StatusOK, result)
	}
	return c.RespondValue(http.StatusOK, struct {
		wire.Members
		Warnings []queues.OptionWarning `json:"warnings"`
	}{wire.MembersOf(result), warnings})
}

// deleteQueue handles DELETE /api/v1/resources/queues/:queue.
func (a *Routes) deleteQueue(c *httpapi.Exchange) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	return c.Result(a.Admin.DeleteQueue(c.Ctx(), c.Call, queue))
}

// endEncryption handles DELETE /api/v1/resources/queues/:queue/encryption.
func (a *Routes) endEncryption(c *httpapi.Exchange) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	return c.Result(a.Admin.EndEncryption(c.Ctx(), c.Call, queue))
}

// purgeQueue handles POST /api/v1/resources/queues/:queue/purge.
func (a *Routes) purgeQueue(c *httpapi.Exchange) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	req, err := httpapi.ParseStrict(c, ReadPurge)
	if err != nil {
		return err
	}
	deleted, err := a.Admin.Purge(c.Ctx(), c.Call, queue, req)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, struct {
		Success   bool    `json:"success"`
		Queue     string  `json:"queue"`
		Partition *string `json:"partition"`
		DryRun    bool    `json:"dryRun"`
		Deleted   Purged  `json:"deleted"`
	}{true, queue, orNull(req.Partition), req.DryRun, deleted})
}

func (a *Routes) addInternalRoutes() {
	a.Handle(http.MethodPost, "/internal/api/notify", entry.Notify, a.notify).Finding(httpapi.Named)
	a.Read("/internal/api/shared-state/stats", entry.Operate, a.meshStats)
}

// notify handles POST /internal/api/notify, by which another process reports that it wrote
// messages.
func (a *Routes) notify(c *httpapi.Exchange) error {
	n, err := httpapi.Parse(c, ReadNotify)
	if err != nil {
		return err
	}
	if err := c.Call.CheckQueues(n.Queue); err != nil {
		return err
	}
	a.Notify(c.Call.Tenant, n.Queue, n.Partition)
	return c.RespondValue(http.StatusOK, struct {
		Status string `json:"status"`
	}{"ok"})
}

// meshStats handles GET /internal/api/shared-state/stats.
func (a *Routes) meshStats(c *httpapi.Exchange) error {
	return c.RespondValue(http.StatusOK, a.MeshStats())
}
