package findings

import (
	"context"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// A backlog is in one partition if that has nine tenths of it, and at least minBacklog messages. It is reported once it is
// minBacklogAge old, or older than the limit on lag.
const (
	minBacklog    = 20
	minBacklogAge = 10 * time.Second
)

// backlog is the pending messages of a group in one ordered partition.
type backlog struct {
	partition string
	pending   int64
}

// loadLongest reads the longest backlog of the first groups that may have theirs in one partition while a worker asks for more.
func (c *checker) loadLongest(ctx context.Context, groups []*group) error {
	read := 0
	for _, g := range groups {
		if g.Consumers != "polling" || g.Pending < minBacklog || g.PartitionsPending > g.Pending/10+1 || g.Conflation || g.SQS != nil || g.Limits != nil {
			continue
		}
		if read++; read > maxPerCheck {
			break
		}
		err := sqlcall.For(c.DB.DB, c.tenant).Row(ctx, "find the longest backlog",
			`SELECT COALESCE(r_partition, ''), COALESCE(r_pending, 0) FROM queen.log_longest_backlog_v1($1, $2, $3)`,
			[]any{c.tenant, g.Queue, g.Name}, &g.longest.partition, &g.longest.pending)
		if err != nil {
			return err
		}
	}
	return nil
}

// onePartition reports a group whose backlog only one handler at a time can work on, and returns whether it did.
func (c *checker) onePartition(g *group) bool {
	lag := seconds(g.LagSeconds)
	if g.longest.pending < max(minBacklog, g.Pending*9/10) || lag <= min(minBacklogAge, c.MaxLag) {
		return false
	}
	f := Finding{
		Kind: "one-partition", Severity: Info, Queue: g.Queue, Group: g.Name, Partition: g.longest.partition,
		Problem: fmt.Sprintf("%s has its backlog in one partition, so all handlers but one are idle.", g.title()),
		Detail:  fmt.Sprintf("Partition %q has %s pending, and is %s behind.", g.longest.partition, counted(g.longest.pending, "message"), duration(lag)),
		Advice:  "If the messages do not depend on each other, push them with `ordered: false`. Otherwise give each user, device or order its own partition.",
	}
	if lag > c.MaxLag {
		f.Severity = Warning
	}
	c.add(f)
	return true
}
