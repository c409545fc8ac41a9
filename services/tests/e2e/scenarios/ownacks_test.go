package scenarios

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// deadIn returns the payloads of a partition's dead letters in order, and requires each to have the reason.
func (r *run) deadIn(partition, reason string) string {
	var dead []int
	for _, letter := range r.deadLetters() {
		if letter.Partition == partition {
			require.Contains(r.t, letter.ErrorMessage, reason, partition)
			number, _ := strconv.Atoi(string(letter.Data))
			dead = append(dead, number)
		}
	}
	slices.Sort(dead)
	return strings.Trim(fmt.Sprint(dead), "[]")
}

// The first call of each partition acknowledges some messages of its batch, and then ends.
func failureAfterOwnAcks(inSQL bool) func(*run) {
	type way struct {
		size int
		// acks has the offsets in the order of their acks. With SQL, "+" leaves the transaction open and "-" rolls it
		// back. "!" marks an ack that is refused.
		acks string
		end  step
		// again has the later calls.
		dead, again string
	}
	fail := step{Op: opFail, Error: "bank"}
	return func(r *run) {
		ways := map[string]way{
			"first":      {3, "1 2", fail, "0", ""},
			"middle":     {6, "0 3", fail, "1 2", "4 5"},
			"all":        {3, "0 1 2", fail, "", ""},
			"success":    {3, "2", step{Op: opReturn}, "", ""},
			"backwards":  {3, "2 1!", fail, "0 1", ""},
			"giveUp":     {3, "1", step{Op: opGiveUp, Error: "bank"}, "0", "2"},
			"retryAfter": {3, "1", step{Op: opRetryAfter, Error: "bank", DelayMs: 1}, "0", "2"},
			// The broker merges so many gaps, and would take a failure of the messages between them too.
			"gaps": {20, "1 3 5 7 9 11 13 15 17 19", fail, "0 2 4 6 8 10 12 14 16 18", ""},
		}
		out := strings.ToLower(r.queue) + "-out"
		if inSQL {
			_, out = r.application()
			ways["together"] = way{20, "1+ 3+ 5+ 7+ 9+ 11+ 13+ 15+ 17+ 19", fail, "0 2 4 6 8 10 12 14 16 18", ""}
			ways["rollback"] = way{3, "1-", fail, "", "0 1 2"}
			ways["passedRollback"] = way{3, "0- 1! 1 2", fail, "0", ""}
			ways["lastRollback"] = way{4, "1 3-", fail, "0", "2 3"}
			ways["refusedLater"] = way{4, "2- 3! 1", fail, "0", "2 3"}
		}
		for partition, way := range ways {
			r.fill(way.size, partition)
		}
		w := r.start(func(c *call) step {
			way := ways[c.Partition]
			if len(c.batch) < way.size {
				return complete(c)
			}
			for ack := range strings.FieldsSeq(way.acks) {
				offset, _ := strconv.Atoi(strings.TrimRight(ack, "+-!"))
				own, want := step{Op: opTransaction, Queue: out, Back: way.size - 1 - offset}, "committed"
				if inSQL {
					own.Op, want = opBegin, "begun"
				}
				result, mark := c.do(own), ack[len(ack)-1]
				assert.Equal(r.t, mark != '!', result == want, "%s %s: %s", c.Partition, ack, result)
				if inSQL && mark != '+' {
					c.do(step{Op: opCommit, SQL: map[byte]string{'-': "ROLLBACK", '!': "ROLLBACK"}[mark]})
				}
			}
			return way.end
		}, consumer{Batch: true})
		for partition, way := range ways {
			r.awaitCommitted(int64(way.size-1), partition)
		}
		w.stop()
		for partition, way := range ways {
			reason := "bank"
			if partition == "backwards" && !inSQL {
				reason = "" // The broker itself has kept the message of the refused transaction.
			}
			_, again, _ := strings.Cut(r.handled(partition), " ")
			assert.Equal(r.t, way.dead, r.deadIn(partition, reason), partition)
			assert.Equal(r.t, way.again, again, partition)
		}
	}
}

// An ack of message 2 commits while the failed batch is being repeated, as when a handler does not wait for all its tasks.
func failureBeforeOwnAck(r *run) {
	application, _ := r.application()
	r.fill(4, "p")
	w := r.start(func(c *call) step {
		if c.Offset > 0 {
			return complete(c)
		}
		if c.number == 2 {
			partition := harness.Value[string](r.t, r.DB, `SELECT partition_id::text FROM queen.log_consumers`)
			_, err := application.Exec(r.t.Context(), `SELECT queen.ack($1, $2, $3, 2)`, partition, group, r.DB.Cursor(r.t, r.queue, "p", group).Worker)
			assert.NoError(r.t, err)
		}
		return step{Op: opFail, Error: "bank"}
	}, consumer{Batch: true})
	r.awaitCommitted(3, "p")
	w.stop()
	require.Equal(r.t, "0123 0 3", r.handled("p"))
	require.Equal(r.t, "0 1", r.deadIn("p", ""))
}
