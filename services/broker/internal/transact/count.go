package transact

import (
	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/store"
)

// count adds a committed transaction to the counters of its queues.
func (t *request) count(outcomes []store.AckOutcome) {
	var tally collector.Tally
	t.pushes.Count(&tally)
	for i := range t.tx.Acks {
		a := &t.tx.Acks[i]
		tally.Add(t.Partitions.Queue(a.PartitionID), &collector.Counts{AckSuccess: int64(len(a.Hashes)), Conflated: outcomes[i].Skipped})
	}
	t.Counters.AddTally(&tally, &collector.Counts{Transactions: 1})
}
