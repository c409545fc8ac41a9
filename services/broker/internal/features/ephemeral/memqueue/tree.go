package memqueue

import (
	"bytes"
	"cmp"
	"iter"
	"strings"

	"github.com/emirpasic/gods/v2/trees/redblacktree"
)

// position is the key of a tree that is ordered by two numbers, such as a time and an id.
type position struct{ major, minor int64 }

func comparePositions(a, b position) int {
	if a.major != b.major {
		return cmp.Compare(a.major, b.major)
	}
	return cmp.Compare(a.minor, b.minor)
}

func compareKeys(a, b Key) int {
	return cmp.Or(bytes.Compare(a.Tenant[:], b.Tenant[:]), strings.Compare(a.Queue, b.Queue))
}

// tree is an ordered map of pointers, in which nil means absent.
type tree[K comparable, V any] struct{ redblacktree.Tree[K, *V] }

func newTree[V any, K comparable](compare func(a, b K) int) tree[K, V] {
	return tree[K, V]{redblacktree.Tree[K, *V]{Comparator: compare}}
}

func (t *tree[K, V]) get(key K) *V {
	v, _ := t.Get(key)
	return v
}

// first returns the entry with the lowest key.
func (t *tree[K, V]) first() (key K, v *V) {
	if n := t.Left(); n != nil {
		return n.Key, n.Value
	}
	return key, nil
}

// from yields the entries from a key on. The loop may change the tree.
func (t *tree[K, V]) from(key K) iter.Seq2[K, *V] {
	return func(yield func(K, *V) bool) {
		for n, _ := t.Ceiling(key); n != nil; n = t.above(key) {
			if key = n.Key; !yield(key, n.Value) {
				return
			}
		}
	}
}

// above returns the node with the lowest key that is greater than key.
func (t *tree[K, V]) above(key K) (found *redblacktree.Node[K, *V]) {
	for n := t.Root; n != nil; {
		if t.Comparator(n.Key, key) > 0 {
			found, n = n, n.Left
		} else {
			n = n.Right
		}
	}
	return found
}

// allPartitions stands for the whole queue where a partition's id is expected.
const allPartitions = 0

// index holds one value per message, and finds it by sequence in the whole queue or in one partition.
type index[V any] struct{ tree tree[position, V] }

func newIndex[V any]() index[V] { return index[V]{newTree[V](comparePositions)} }

func (x *index[V]) put(m *message, v *V) {
	x.tree.Put(position{allPartitions, m.seq}, v)
	x.tree.Put(position{m.partition.id, m.seq}, v)
}

func (x *index[V]) remove(m *message) {
	x.tree.Remove(position{allPartitions, m.seq})
	x.tree.Remove(position{m.partition.id, m.seq})
}

// from yields the values of a partition from a sequence number on. The loop may change the index.
func (x *index[V]) from(partition, seq int64) iter.Seq[*V] {
	return func(yield func(*V) bool) {
		for at, v := range x.tree.from(position{partition, seq}) {
			if at.major != partition || !yield(v) {
				return
			}
		}
	}
}
