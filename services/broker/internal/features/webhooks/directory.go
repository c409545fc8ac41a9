package webhooks

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// directory has the names of all webhooks at one time. It is never modified.
type directory struct {
	version int64
	bytes   int64                   // about how much memory it takes
	groups  map[tenantName][]string // by queue
	queues  map[tenantName][]string // by group
}

// directoryEntryBytes is about what a webhook takes in a directory besides its names.
const directoryEntryBytes = 256

type tenantName struct {
	tenant uuid.UUID
	name   string
}

func newDirectory(version int64, all []Key) *directory {
	d := &directory{version: version, groups: map[tenantName][]string{}, queues: map[tenantName][]string{}}
	for _, k := range all {
		queue, group := tenantName{k.Tenant, k.Queue}, tenantName{k.Tenant, k.Group}
		d.groups[queue], d.queues[group] = append(d.groups[queue], k.Group), append(d.queues[group], k.Queue)
		d.bytes += int64(directoryEntryBytes + len(k.Queue) + len(k.Group))
	}
	return d
}

// has reports whether a group has a webhook in a queue. An empty group stands for any.
func (d *directory) has(tenant uuid.UUID, queue, group string) bool {
	groups := d.groups[tenantName{tenant, queue}]
	return len(groups) > 0 && (group == "" || slices.Contains(groups, group))
}

// guard is the Popper for clients. It rejects the groups of webhooks with ErrWebhookGroup. A pop that began to
// wait before the webhook existed ends empty.
type guard struct {
	service *Service
	recheck func(context.Context, *deliver.Request) error // kept here so that no pop allocates it
	next    core.Popper
}

func (g guard) Begin(ctx context.Context, req deliver.Request) (*deliver.Result, *deliver.Parked, error) {
	if err := g.service.checkPop(ctx, &req); err != nil {
		return nil, nil, err
	}
	req.Recheck = g.recheck
	return g.next.Begin(ctx, req)
}

// checkPop returns ErrWebhookGroup if a pop would take the messages of a webhook.
func (s *Service) checkPop(ctx context.Context, req *deliver.Request) error {
	queues := s.directory.Load().queues[tenantName{req.Tenant, req.Query.Group}]
	switch {
	case slices.Contains(queues, req.Queue):
		return ErrWebhookGroup
	case len(queues) == 0 || req.Route != deliver.Discover:
		return nil
	}
	release, err := s.deps.Admission.Acquire(ctx, limits.ClassPop)
	if err != nil {
		return err
	}
	defer release()
	match, err := s.deps.database().LabelsMatchAny(ctx, req.Tenant, queues, req.Query.Namespace, req.Query.Task)
	if match {
		return ErrWebhookGroup
	}
	return dbcall.Failed("pop", err)
}
