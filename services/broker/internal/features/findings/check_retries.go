package findings

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// namedQueues is how many queues the finding about retry delays names.
const namedQueues = 20

// expiringGroup is a group whose leases keep expiring, with the partition in which the most have.
type expiringGroup struct {
	Queue, Group string
	Partitions   int64
	Partition    string
	Expiries     int
}

// expiring reports the groups whose leases keep expiring, and returns them.
func (c *checker) expiring(ctx context.Context) (map[groupKey]bool, error) {
	groups, err := read(ctx, c, "expiring leases", func(ctx context.Context) ([]expiringGroup, error) {
		return sqlcall.Rows[expiringGroup](ctx, sqlcall.For(c.DB.DB, c.tenant), "list expiring leases",
			`SELECT r_queue, r_group, r_partitions, r_partition, r_expiries FROM queen.log_expiring_groups_v1($1)`, c.tenant)
	})
	found := map[groupKey]bool{}
	for _, e := range groups {
		found[groupKey{e.Queue, e.Group}] = true
		var g group
		g.Queue, g.Name = e.Queue, e.Group
		f := Finding{
			Kind: "expiring", Severity: Error, Queue: e.Queue, Group: e.Group,
			Problem: fmt.Sprintf("%s gets the same messages again and again in %s, because the lease keeps expiring.", g.title(), counted(e.Partitions, "partition")),
			Detail:  fmt.Sprintf("Partition %q: the lease has expired %d times in a row without an ack.", e.Partition, e.Expiries),
			Advice: fmt.Sprintf("The handler is slower than its lease, blocks its process, or crashes. With a library, raise the consumer's lease. "+
				"Otherwise extend the lease while it works, pop fewer messages, or raise --lease-time with "+
				"`queenctl queue configure %s`. There, --max-deliveries gives such a message up.", arg(e.Queue)),
		}
		if e.Partitions == 1 {
			f.Partition = e.Partition
		}
		c.add(f)
	}
	return found, err
}

// retries names the queues that use up the retries of a message at once. It is one finding, because a default can give that to all queues.
func (c *checker) retries(ctx context.Context) error {
	type queues struct {
		count int64
		names []string
	}
	found, err := read(ctx, c, "retry delays", func(ctx context.Context) (q queues, err error) {
		err = sqlcall.For(c.DB.DB, c.tenant).Row(ctx, "list queues without a retry delay",
			`SELECT r_count, r_names FROM queen.queues_without_retry_delay_v1($1, $2)`, []any{c.tenant, namedQueues}, &q.count, &q.names)
		return q, err
	})
	if found.count == 0 {
		return err
	}
	const flags = "--retry-limit 10 --retry-delay 2s --retry-backoff 2"
	f := Finding{Kind: "no-retry-delay", Severity: Info, Advice: fmt.Sprintf("Run `queenctl queue configure %s %s`.", arg(found.names[0]), flags)}
	if found.count == 1 {
		f.Queue = found.names[0]
		f.Problem = fmt.Sprintf("Queue %q gives a failed message up without any delay, so a short outage can fail many.", f.Queue)
	} else {
		f.Problem = fmt.Sprintf("%d queues give a failed message up without any delay, so a short outage can fail many.", found.count)
		f.Detail = "They are " + quotedList(found.names, found.count) + "."
		f.Advice += " Do the same for the others."
	}
	c.add(f)
	return err
}

// quotedList names the first of some things.
func quotedList(names []string, of int64) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	if more := of - int64(len(names)); more > 0 {
		quoted = append(quoted, fmt.Sprintf("%d more", more))
	}
	return strings.Join(quoted[:len(quoted)-1], ", ") + " and " + quoted[len(quoted)-1]
}
