package webhooks

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/engine/errtext"
	"github.com/queenmq/queen/services/broker/internal/engine/messages"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// directory has the names of all webhooks at one time. It is never modified.
type directory struct {
	version int64
	groups  map[tenantName][]string // by queue
	queues  map[tenantName][]string // by group
}

type tenantName struct {
	tenant uuid.UUID
	name   string
}

func newDirectory(version int64, all []store.WebhookKey) *directory {
	d := &directory{version: version, groups: map[tenantName][]string{}, queues: map[tenantName][]string{}}
	for _, k := range all {
		queue, group := tenantName{k.Tenant, k.Queue}, tenantName{k.Tenant, k.Group}
		d.groups[queue], d.queues[group] = append(d.groups[queue], k.Group), append(d.queues[group], k.Queue)
	}
	return d
}

// has reports whether a group has a webhook in a queue. An empty group stands for any.
func (d *directory) has(tenant uuid.UUID, queue, group string) bool {
	groups := d.groups[tenantName{tenant, queue}]
	return len(groups) > 0 && (group == "" || slices.Contains(groups, group))
}

// Guard returns the Popper for clients. It rejects the groups of webhooks with ErrWebhookGroup, and passes
// other pops to next.
func (s *Service) Guard(next messages.Popper) messages.Popper { return guard{s, next} }

type guard struct {
	service *Service
	next    messages.Popper
}

func (g guard) Begin(ctx context.Context, req pop.Request) (*pop.Result, *pop.Parked, error) {
	if queues := g.service.directory.Load().queues[tenantName{req.Tenant, req.Query.Group}]; len(queues) > 0 {
		switch covered, err := g.coversAny(ctx, &req, queues); {
		case err != nil:
			return nil, nil, err
		case covered:
			return nil, nil, ErrWebhookGroup
		}
	}
	return g.next.Begin(ctx, req)
}

// coversAny reports whether a pop would take messages from one of the queues.
func (g guard) coversAny(ctx context.Context, req *pop.Request, queues []string) (bool, error) {
	if req.Route != pop.Discover {
		return slices.Contains(queues, req.Queue), nil
	}
	release, err := g.service.deps.Admission.Acquire(ctx, admission.Pop)
	if err != nil {
		return false, err
	}
	defer release()
	match, err := g.service.deps.Store.LabelsMatchAny(ctx, req.Tenant, queues, req.Query.Namespace, req.Query.Task)
	return match, errtext.Call("pop", err)
}
