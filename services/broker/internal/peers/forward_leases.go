package peers

import (
	"context"
	"strings"
)

// suffixLength is the number of hexadecimal digits at the end of a lease id that name the broker that has
// claimed under it, because an ack names no queue. If two brokers have the same digits, some of their acks
// are declined.
const suffixLength = 4

func suffixOf(identity string) string {
	padded := strings.Repeat("0", suffixLength) + identity
	return padded[len(identity):]
}

// LeaseAt returns the id under which a pop claims over a link, or on this broker if the link is nil. id
// is a UUID.
func (f *Forwarder) LeaseAt(l *Link, id string) string {
	if f == nil || !f.cfg.On {
		return id
	}
	suffix := f.suffix
	if l != nil {
		suffix = l.suffix
	}
	return id[:len(id)-suffixLength] + suffix
}

// RouteLease is like Route, for the broker that has claimed under a lease.
func (f *Forwarder) RouteLease(id string) (*Link, Reason) {
	switch {
	case f == nil || !f.cfg.On:
		return nil, Off
	case strings.HasSuffix(id, f.suffix):
		return nil, Preferred
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	for _, r := range f.routes {
		if r.link != nil && strings.HasSuffix(id, r.link.suffix) {
			return r.unlessPaused()
		}
	}
	return nil, Ineligible
}

// Ack returns a result for each batch. It waits for them even if ctx ends.
func (l *Link) Ack(ctx context.Context, a *Ack) ([]Acked, error) {
	r, err := l.call(ctx, &request{ID: l.ids.Add(1), Ack: a}, func() {})
	if err != nil {
		return nil, err
	}
	return r.Acked, nil
}
