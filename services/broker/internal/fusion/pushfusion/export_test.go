package pushfusion

// Waiting counts the messages that wait for a partition in flight or for a bundle.
func Waiting(f *Fuser) (n int) {
	for i := range f.shards {
		s := &f.shards[i]
		s.mu.Lock()
		for _, l := range s.partitions {
			for _, p := range l.waiting {
				n += len(p.Messages)
			}
		}
		s.mu.Unlock()
	}
	return n
}

// Partitions counts the partitions in memory.
func Partitions(f *Fuser) (n int) {
	for i := range f.shards {
		s := &f.shards[i]
		s.mu.Lock()
		n += len(s.partitions)
		s.mu.Unlock()
	}
	return n
}

// MaxSplits is maxSplits.
const MaxSplits = maxSplits
