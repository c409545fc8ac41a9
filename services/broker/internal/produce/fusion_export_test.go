package produce

import "github.com/queenmq/queen/services/internal/shares"

// Waiting counts the messages that no bundle has taken.
func Waiting(f *Fuser) (n int) {
	f.queue.mu.Lock()
	defer f.queue.mu.Unlock()
	for _, l := range f.queue.partitions {
		for _, p := range l.waiting {
			n += len(p.Messages)
		}
	}
	return n
}

// Partitions counts the partitions in memory.
func Partitions(f *Fuser) int {
	f.queue.mu.Lock()
	defer f.queue.mu.Unlock()
	return len(f.queue.partitions)
}

// MaxSplits is maxSplits.
const MaxSplits = maxSplits

// LimitAlone replaces maxAlone.
func LimitAlone(f *Fuser, n int) { f.held, f.apart = shares.New(n), shares.New(n) }
