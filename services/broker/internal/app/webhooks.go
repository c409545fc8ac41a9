package app

import (
	"github.com/queenmq/queen/services/broker/internal/engine/messages"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
)

// buildWebhooks builds the delivery and the administration of webhooks, which consume through consumer.
func (e *engine) buildWebhooks(consumer *messages.Service) error {
	cfg := e.cfg
	sender, err := webhooks.NewSender(cfg.Webhooks.Allow, cfg.Webhooks.CACert)
	if err != nil {
		return err
	}
	e.webhooks, err = webhooks.New(webhooks.Config{
		Broker: cfg.Server.ServerID, StopTimeout: cfg.Server.ShutdownTimeout, MaxLabeled: cfg.Metrics.MaxQueues,
	}, webhooks.Deps{
		Store: e.store, Gate: e.entry, Messages: consumer, Admin: e.admin, Sender: sender, Keys: e.db.Keys(), Admission: e.gate,
		Responses: e.pops.Replies.Budget(), Announce: e.announcer.FlagsChanged, Meter: e.meter("webhooks"), Logger: e.log,
	})
	if err != nil {
		return err
	}
	e.announcer.Switches = append(e.announcer.Switches, e.webhooks)
	e.admin.OnDeletion(e.webhooks.Deleted)
	e.webhookAdmin = webhooks.NewAdmin(webhooks.AdminDeps{
		Store: e.store, Admin: e.admin, Sender: sender, Keys: e.db.Keys(), MaxPerTenant: cfg.Webhooks.MaxPerTenant, Changed: e.webhooks.Changed,
	})
	return nil
}
