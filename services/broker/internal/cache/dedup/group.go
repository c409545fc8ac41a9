package dedup

import "github.com/greatroar/blobloom"

const (
	// groupBlocks is how many blocks share a filter: 14 million ids are 55 filters to
	// ask, not 3500.
	groupBlocks   = 64
	groupOverhead = 128 + 8*groupBlocks

	// A Bloom filter has bloomBits for each id when it is made, and is made anew when the
	// ids have doubled. By then it lets one stranger in 40 pass, at first one in 400.
	bloomBits   = 16
	bloomHashes = 5
)

// group is a run of blocks with a filter for all of them, which stays as it is when the
// oldest blocks leave. Nothing can be added to a binary fuse filter, so until the group is
// full it has a blocked Bloom filter (Putze, Sanders and Singler, 2007).
type group struct {
	blocks []*block
	full   bool
	filter *filter          // once it is full
	bloom  *blobloom.Filter // until then
	room   int              // ids that bloom may still be given
}

// bytes is what the group costs beside its blocks.
func (g *group) bytes() int64 {
	if g.bloom != nil {
		return groupOverhead + int64(g.bloom.NumBits()/8)
	}
	return groupOverhead + filterBytes(g.filter)
}

func (g *group) add(p *builders, b *block) {
	g.blocks = append(g.blocks, b)
	switch g.room -= len(b.fps); {
	case len(g.blocks) == groupBlocks:
		g.full, g.bloom, g.filter = true, nil, p.build(g.each, g.ids())
	case g.room < 0:
		g.room = g.ids()
		g.bloom = blobloom.New(uint64(g.room)*bloomBits, bloomHashes)
		g.each(g.note)
	default:
		g.note(b.fps)
	}
}

func (g *group) each(yield func(fps []uint32)) {
	for _, b := range g.blocks {
		yield(b.fps)
	}
}

func (g *group) ids() (n int) {
	g.each(func(fps []uint32) { n += len(fps) })
	return n
}

func (g *group) note(fps []uint32) {
	for _, fp := range fps {
		g.bloom.Add(spread(fp))
	}
}

// spread makes the 64 bits that a Bloom filter wants of a fingerprint (Fibonacci hashing).
func spread(fp uint32) uint64 { return uint64(fp) * 0x9e3779b97f4a7c15 }

func (g *group) mayHold(fp uint32) bool {
	if g.full {
		return mayHold(g.filter, fp)
	}
	return g.bloom.Has(spread(fp))
}

func (g *group) find(q *query) {
	q.group = q.group[:0]
	for _, fp := range q.fps {
		if g.mayHold(fp) {
			q.group = append(q.group, fp)
		}
	}
	for i := len(g.blocks) - 1; i >= 0 && len(q.group) > 0 && !q.overflow(); i-- {
		g.blocks[i].find(q, q.group)
	}
}
