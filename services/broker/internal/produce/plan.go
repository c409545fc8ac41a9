package produce

import (
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/wire"
)

// pushRequest is the state of one push request. One goroutine owns it.
type pushRequest struct {
	*Service
	tenant  uuid.UUID
	sub     string
	items   []wire.PushItem
	results []wire.PushResult
	groups  []group
	broken  bool // a database error failed at least one item
	stored  bool // at least one item is stored, by this request or an earlier one
	outage  bool // at least one item failed because the database was unavailable
}

// group is the part of a request that goes to one partition.
type group struct {
	queue, partition string
	items            []int32 // positions of the items to store, in request order
	minted           bool    // every transaction id was generated for this request
}

type partitionKey struct{ queue, partition string }

// plan generates ids and groups the items by partition in request order. Repeated transaction ids are
// left to the Writer, because the queue's dedup window decides what happens to them.
func (s *Service) plan(tenant uuid.UUID, sub string, items []wire.PushItem) (*pushRequest, error) {
	r := &pushRequest{
		Service: s, tenant: tenant, sub: sub, items: items,
		results: make([]wire.PushResult, len(items)),
	}
	if err := r.mint(); err != nil {
		return nil, err
	}
	r.assign(r.partitions())
	return r, nil
}

// mint generates every item's message id, which also serves as its transaction id if the client
// gave none. The transaction ids are slices of one string, to save an allocation per item.
func (r *pushRequest) mint() error {
	ids := make([]uuid.UUID, len(r.items))
	if err := r.IDs.Fill(ids); err != nil {
		return err
	}
	minted := 0
	for i := range r.items {
		if r.items[i].TransactionID == "" {
			minted++
		}
	}
	var text strings.Builder
	var one [uuidText]byte
	text.Grow(minted * uuidText)
	for i := range r.items {
		if r.items[i].TransactionID == "" {
			text.Write(wire.AppendUUID(one[:0], ids[i]))
		}
	}
	texts := text.String()
	for i := range r.items {
		it := &r.items[i]
		res := &r.results[i]
		res.Index, res.MessageID, res.QueueName, res.TransactionID = i, ids[i], it.Queue, it.TransactionID
		if it.TransactionID == "" {
			res.TransactionID, texts = texts[:uuidText], texts[uuidText:]
		}
	}
	return nil
}

// partitions numbers the partitions of the request in order of appearance, creates a group
// for each, and returns the partition number of every item.
func (r *pushRequest) partitions() []int32 {
	partitionOf := make([]int32, len(r.items))
	var byName map[partitionKey]int32
	last := int32(-1)
	for i := range r.items {
		it := &r.items[i]
		if last >= 0 && r.groups[last].queue == it.Queue && r.groups[last].partition == it.Partition {
			partitionOf[i] = last // adjacent items usually share a partition
			continue
		}
		key := partitionKey{it.Queue, it.Partition}
		n, ok := byName[key]
		if !ok {
			switch n = int32(len(r.groups)); n {
			case 0: // most requests have one partition
				r.groups = make([]group, 0, 1)
			case 1:
				byName = map[partitionKey]int32{{r.groups[0].queue, r.groups[0].partition}: 0}
			}
			if byName != nil {
				byName[key] = n
			}
			r.groups = append(r.groups, group{queue: it.Queue, partition: it.Partition, minted: true})
		}
		partitionOf[i], last = n, n
	}
	return partitionOf
}

// assign adds each item to its group.
func (r *pushRequest) assign(partitionOf []int32) {
	sizes := make([]int32, len(r.groups))
	for _, partition := range partitionOf {
		sizes[partition]++
	}
	backing := make([]int32, 0, len(r.items))
	for g := range r.groups {
		end := len(backing) + int(sizes[g])
		r.groups[g].items = backing[len(backing):len(backing):end]
		backing = backing[:end]
	}
	for i := range r.items {
		g := &r.groups[partitionOf[i]]
		g.items = append(g.items, int32(i))
		g.minted = g.minted && r.items[i].TransactionID == ""
	}
}

const uuidText = 36
