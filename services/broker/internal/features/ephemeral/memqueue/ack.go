package memqueue

import "github.com/queenmq/queen/pkg/wire"

// Ack ends leases of a group, and returns an outcome for each ack. It creates nothing.
func (s *Store) Ack(key Key, groupName string, acks []wire.EphemeralAck) ([]wire.EphemeralOutcome, error) {
	outcomes := make([]wire.EphemeralOutcome, len(acks))
	s.lock()
	defer s.mu.Unlock()
	if !s.cfg.Owns(key) {
		return nil, ErrMoved
	}
	q := s.find(key)
	var g *group
	if q != nil {
		g = q.groups.get(groupName)
		defer q.schedule()
	}
	for i, ack := range acks {
		epoch, partition, number, ok := wire.ParseEphemeralID(ack.ID)
		switch seq := int64(number); {
		case !ok:
		case epoch != s.epoch, seq <= s.disownedAt && (q == nil || seq < q.id): // the queue may have moved away and back
			outcomes[i] = wire.OutcomeStale
		case g != nil:
			outcomes[i] = q.ack(g.deliveryOf(seq), partition, ack.Failed)
		}
	}
	return outcomes, nil
}

func (q *queue) ack(d *delivery, partition string, failed bool) wire.EphemeralOutcome {
	switch {
	case d == nil, d.lease == position{}, d.message.partition.name != partition:
		return wire.OutcomeUnknown
	case !failed:
		q.endDelivery(d)
		q.settle(d.message)
		q.store.counts.Acked++
		return wire.OutcomeAcked
	case q.fail(d):
		return wire.OutcomeDropped
	}
	return wire.OutcomeRedelivered
}
