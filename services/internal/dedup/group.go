package dedup

import "github.com/greatroar/blobloom"

const (
	// groupBlocks is the number of blocks that share a filter. For 14 million ids, a lookup then
	// tests 55 filters instead of 3500.
	groupBlocks   = 64
	groupOverhead = 128 + 8*groupBlocks

	// A Bloom filter starts with bloomBits per id, and is rebuilt when the number of ids has
	// doubled. Its false positive rate rises from 1 in 400 to 1 in 40 in that time.
	bloomBits   = 16
	bloomHashes = 5
)

// group is a sequence of blocks with a shared filter, which is not rebuilt when old blocks expire.
// A binary fuse filter cannot be extended, so a group that is not yet full uses a blocked Bloom
// filter (Putze, Sanders and Singler, 2007).
type group struct {
	blocks []*block
	full   bool
	filter *filter          // used once the group is full
	bloom  *blobloom.Filter // used until the group is full
	room   int              // ids that can be added before bloom is rebuilt
}

// bytes returns the size of the group, excluding its blocks.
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
		g.each(g.addToBloom)
	default:
		g.addToBloom(b.fps)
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

func (g *group) addToBloom(fps []uint32) {
	for _, fp := range fps {
		g.bloom.Add(spread(fp))
	}
}

// spread expands a fingerprint to the 64 bits that the Bloom filter needs (Fibonacci hashing).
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
