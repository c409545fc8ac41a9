package transact

import "github.com/queenmq/queen/pkg/collector"

// count adds a committed transaction to the counters of its queues.
func (t *request) count() {
	var tally collector.Tally
	t.pushes.Count(&tally)
	for i := range t.tx.Acks {
		a := &t.tx.Acks[i]
		tally.Add(t.Partitions.Queue(a.PartitionID), &collector.Counts{AckSuccess: int64(len(a.Hashes))})
	}
	t.Counters.AddTally(&tally, &collector.Counts{Transactions: 1})
}
