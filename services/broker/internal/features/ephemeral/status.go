package ephemeral

import (
	"context"
	"maps"
	"slices"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
)

// Depth returns the backlog of a queue, for one group if that is not empty.
func (s *Service) Depth(ctx context.Context, by Caller, queue, group string) (*memqueue.Depth, error) {
	if err := s.gate.admit(by.Tenant); err != nil {
		return nil, err
	}
	r, err := s.onOwner(ctx, &call{Caller: by, Verb: verbDepth, Queue: queue, Group: group})
	return r.Depth, err
}

// List is a page of a tenant's queues.
type List struct {
	Queues      []memqueue.Summary `json:"queues"`
	Count       int64              `json:"count"` // on all pages
	BrokerBytes int64              `json:"cellBytes"`
	Next        string             `json:"next,omitempty"`
	Partial     bool               `json:"partial,omitempty"` // a broker did not respond
}

// List returns up to limit queues whose names follow after, from all brokers or only from this one.
func (s *Service) List(ctx context.Context, by Caller, after string, limit int, onlyHere bool) (List, error) {
	if err := s.gate.admit(by.Tenant); err != nil {
		return List{}, err
	}
	c := &call{Caller: by, Verb: verbList, Queue: after, Limit: limit + 1} // one more shows whether a page follows
	results := make([]result, 1)
	if onlyHere {
		results[0].reply, results[0].err = s.execute(ctx, c)
	} else {
		results = s.everywhere(ctx, c)
	}
	list := List{Queues: []memqueue.Summary{}, Count: results[0].Page.Declared, BrokerBytes: s.queues.Stats().Bytes}
	byName := make(map[string]memqueue.Summary)
	for _, r := range results {
		list.Count += r.Page.Implicit
		list.Partial = list.Partial || r.err != nil
		for _, q := range r.Page.Queues {
			// Every broker lists a declared queue, but only its owner has the messages.
			owner := s.Cluster.Owner(by.Tenant, q.Queue)
			if _, listed := byName[q.Queue]; !listed || r.from(owner) {
				q.Owner = owner.ID
				byName[q.Queue] = q
			}
		}
	}
	names := slices.Sorted(maps.Keys(byName))
	if len(names) > limit {
		names, list.Next = names[:limit], names[limit-1]
	}
	for _, name := range names {
		list.Queues = append(list.Queues, byName[name])
	}
	return list, nil
}

// Status describes the ephemeral queues of this broker, for operators.
type Status struct {
	Enabled        bool   `json:"ephemeralEnabled"`
	BrokerBytes    int64  `json:"cellBytes"`
	RetainedBytes  int64  `json:"retainedBytes"`
	BrokerMaxBytes int64  `json:"cellMaxBytes"`
	Queues         int    `json:"queues"`
	GrantedTenants int    `json:"grantedTenants"`
	RequireGrant   bool   `json:"requireGrant"`
	Epoch          string `json:"epoch"`
}

// Status returns the current state without a call to the database or a peer.
func (s *Service) Status() Status {
	stats := s.queues.Stats()
	return Status{
		Enabled: s.gate.enabled(), BrokerBytes: stats.Bytes, RetainedBytes: stats.RetainedBytes, BrokerMaxBytes: s.cfg.MaxBytes, Queues: stats.Queues,
		GrantedTenants: len(*s.gate.grants.Load()), RequireGrant: s.cfg.RequireGrant, Epoch: s.queues.Epoch(),
	}
}

// Switch turns ephemeral queues on or off on all brokers. If it returns false, the change could not be
// stored and applies only to this broker.
func (s *Service) Switch(ctx context.Context, on bool) (mirrored bool) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	if !s.gate.switches.Change(ctx, map[store.Flag]bool{store.FlagEphemeral: on}) {
		return false
	}
	s.everywhere(ctx, &call{Verb: verbSwitched}) // a broker that misses it reads the switch within a second
	return true
}
