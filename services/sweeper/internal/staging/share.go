package staging

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/google/uuid"
)

// BatchPartitions bounds the partitions of one move. A partition costs far more than a row, so this
// decides how long a new message waits for the move in progress.
const BatchPartitions = 1000

// shortReads is the number of passes that read only BatchPartitions rows, after a full read has found
// about one row per partition and had to leave most of them.
const shortReads = 8

// nextLimit returns the limit for the reads of the next pass.
func (m *Mover) nextLimit() StagedLimit {
	if !m.backlog || m.short == 0 {
		m.short = 0
		return m.limit
	}
	m.short--
	return StagedLimit{Rows: min(m.limit.Rows, BatchPartitions), Bytes: m.limit.Bytes}
}

// share returns at most limit of the parts, divided equally among the tenants and among the queues of
// each (invariant staged-fairness). The parts of a queue stay adjacent, and small queues come first.
func share(parts []*part, limit int) []*part {
	sizes, peers := map[queueKey]int{}, map[uuid.UUID]int{}
	for _, p := range parts {
		if sizes[p.queueKey()]++; sizes[p.queueKey()] == 1 {
			peers[p.Tenant]++
		}
	}
	if len(parts) > limit {
		// The random fraction decides among the queues of a turn that does not fit as a whole.
		turns, taken := make(map[*part]float64, len(parts)), map[queueKey]float64{}
		for _, p := range parts {
			turns[p] = (taken[p.queueKey()] + rand.Float64()) * float64(peers[p.Tenant])
			taken[p.queueKey()]++
		}
		slices.SortFunc(parts, func(a, b *part) int { return cmp.Compare(turns[a], turns[b]) })
		parts = parts[:limit]
	}
	weight := func(p *part) int { return sizes[p.queueKey()] * peers[p.Tenant] }
	slices.SortStableFunc(parts, func(a, b *part) int {
		return cmp.Or(cmp.Compare(weight(a), weight(b)), slices.Compare(a.Tenant[:], b.Tenant[:]), cmp.Compare(a.Queue, b.Queue))
	})
	return parts
}
