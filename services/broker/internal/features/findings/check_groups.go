package findings

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

type group struct {
	admin.GroupSummary
	// The first halted partition and its error are read only for the groups that a report lists.
	haltedPartition, haltError string
	longest                    backlog // see loadLongest
}

// title begins a sentence about the group.
func (g *group) title() string {
	if g.Name == wire.QueueModeGroup {
		return fmt.Sprintf("Delivery without a group in queue %q", g.Queue)
	}
	return fmt.Sprintf("Group %q in queue %q", g.Name, g.Queue)
}

// args names the group to queenctl.
func (g *group) args() string { return arg(g.Queue) + " --cg " + arg(g.Name) }

func (g *group) backlog() string {
	if g.Conflation {
		return "a newer message in " + counted(g.PartitionsPending, "partition")
	}
	return counted(g.Pending, "message") + " pending"
}

// loadGroups returns the halted groups first, and otherwise the furthest behind.
func (c *checker) loadGroups(ctx context.Context) ([]*group, error) {
	summaries, err := c.adminDB().GroupSummaries(ctx, c.tenant, "")
	if err != nil {
		return nil, err
	}
	slices.SortFunc(summaries, func(a, b admin.GroupSummary) int {
		return cmp.Or(cmp.Compare(b.PartitionsHalted, a.PartitionsHalted), cmp.Compare(a.LagRank, b.LagRank),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Queue, b.Queue))
	})
	groups := make([]*group, len(summaries))
	for i := range summaries {
		groups[i] = &group{GroupSummary: summaries[i]}
		if i < maxPerCheck && groups[i].PartitionsHalted > 0 {
			if err := c.loadHalt(ctx, groups[i]); err != nil {
				return nil, err
			}
		}
	}
	return groups, c.loadLongest(ctx, groups)
}

func (c *checker) loadHalt(ctx context.Context, g *group) error {
	scope := admin.TenantScope{Tenant: c.tenant, Queue: g.Queue, Group: g.Name}
	page, _, err := c.adminDB().Stuck(ctx, admin.StuckFilter{TenantScope: scope, State: "halted", Limit: 1})
	for _, p := range page.Partitions {
		g.haltedPartition = p.Partition
		if p.LastError != nil {
			g.haltError = shortened(*p.LastError)
		}
	}
	return err
}

func (c *checker) groups(ctx context.Context) error {
	groups, err := read(ctx, c, "groups", c.loadGroups)
	if err != nil {
		return err
	}
	list, err := c.readWebhooks(ctx)
	if err != nil {
		return err
	}
	expiring, err := c.expiring(ctx)
	if err != nil {
		return err
	}
	running, err := c.longRunning(ctx)
	if err != nil {
		return err
	}
	webhooks := list.byGroup()
	for _, g := range groups {
		key := groupKey{g.Queue, g.Name}
		w := webhooks[key]
		if g.PartitionsHalted > 0 {
			c.add(halted(g))
		}
		if g.Paused || g.PartitionsPaused > 0 {
			c.add(paused(g, w))
			continue
		}
		// More consumers would not help then, so only the advice on retries still holds.
		explained := c.onePartition(g) && g.PartitionsWaiting == 0
		if !explained && g.PartitionsHalted == 0 && !expiring[key] && !running[key] && seconds(g.LagSeconds) > c.MaxLag {
			c.add(lagging(g, w))
		}
	}
	return c.unread(ctx, groups)
}

func halted(g *group) Finding {
	f := Finding{
		Kind: "halted", Severity: Error, Queue: g.Queue, Group: g.Name,
		Problem: fmt.Sprintf("%s is halted in %s.", g.title(), counted(g.PartitionsHalted, "partition")),
		Advice:  fmt.Sprintf("See the errors with `queenctl stuck %s`. Then retry with `queenctl resume`, or dead-letter the message with `queenctl skip`.", g.args()),
	}
	if g.haltedPartition != "" {
		f.Detail = fmt.Sprintf("Partition %q: %s", g.haltedPartition, cmp.Or(g.haltError, "the consumer gave no error"))
	}
	if g.PartitionsHalted == 1 {
		f.Partition = g.haltedPartition
	}
	return f
}

// paused describes a group with a pause. w is its webhook, or nil.
func paused(g *group, w *webhook) Finding {
	f := Finding{Kind: "paused", Severity: Warning, Queue: g.Queue, Group: g.Name}
	if g.Paused {
		f.Problem = fmt.Sprintf("%s is paused, with %s.", g.title(), g.backlog())
		f.Advice = fmt.Sprintf("To go on, run `queenctl resume %s`.", g.args())
		if w != nil && w.gone() {
			f.Advice = "The endpoint of its webhook responded with 410 Gone, so correct the endpoint or the URL first. " + f.Advice
		}
	} else {
		f.Problem = fmt.Sprintf("%s is paused in %s.", g.title(), counted(g.PartitionsPaused, "partition"))
		f.Advice = fmt.Sprintf("List them with `queenctl stuck %s`, and go on with `queenctl resume`.", g.args())
	}
	if g.LagSeconds > 0 {
		f.Detail = fmt.Sprintf("It is %s behind.", duration(seconds(g.LagSeconds)))
	}
	return f
}

// lagging describes a group that is behind. w is its webhook, or nil.
func lagging(g *group, w *webhook) Finding {
	if g.SQS != nil {
		return laggingSQS(g)
	}
	f := Finding{
		Kind: "lagging", Severity: Warning, Queue: g.Queue, Group: g.Name,
		Problem: fmt.Sprintf("%s is %s behind, with %s.", g.title(), duration(seconds(g.LagSeconds)), g.backlog()),
		Advice:  "Add consumers, or make the handler faster. `queenctl top` shows whether the group catches up.",
	}
	if g.PartitionsWaiting > 0 {
		f.Detail = fmt.Sprintf("It waits to retry in %s.", counted(g.PartitionsWaiting, "partition"))
		f.Advice = fmt.Sprintf("See the errors with `queenctl stuck %[1]s`. After a repair, retry now with `queenctl resume %[1]s --waiting`.", g.args())
	} else if g.Limits != nil && g.Consumers != "none" {
		f.Advice = fmt.Sprintf("It has limits, so more consumers may not help. See them with `queenctl limits get %s`.", g.args())
	} else if w != nil {
		f.Advice = fmt.Sprintf("A webhook delivers its messages. See its state, concurrency and rate with `queenctl webhook get %s`.", w.args())
	} else if g.Consumers == "none" {
		f.Advice = fmt.Sprintf("No consumer is polling. Start one. If the group will never read this queue again, give up its backlog with `queenctl cg delete %s --queue %s`.",
			arg(g.Name), arg(g.Queue))
	}
	return f
}

// laggingSQS describes an SQS queue in which a message has been visible for long. It never advises
// deleting the group, which would end SQS access.
func laggingSQS(g *group) Finding {
	waited := duration(seconds(g.LagSeconds))
	f := Finding{
		Kind: "lagging", Severity: Warning, Queue: g.Queue, Group: g.Name,
		Problem: fmt.Sprintf("SQS queue %q has %s, and one has waited for %s.", g.Queue, counted(g.SQS.Visible, "visible message"), waited),
		Advice:  "Add SQS consumers, or make the handler faster.",
	}
	switch {
	case g.Consumers == "none" && g.SQS.IsDeadLetterQueue:
		f.Kind = "dead-letters"
		f.Problem = fmt.Sprintf("SQS dead-letter queue %q has %s, and one has waited for %s.", g.Queue, counted(g.SQS.Visible, "message"), waited)
		f.Advice = "Correct the cause. Then move them back with the SQS action StartMessageMoveTask, or discard them with PurgeQueue."
	case g.Consumers == "none":
		f.Advice = "No SQS consumer is polling. Start one."
	case g.SQS.FIFO:
		f.Advice += " A message in flight holds up the later ones of its message group."
	}
	return f
}

// unread reports old messages that no group accounts for, as in a queue that nobody has read yet.
func (c *checker) unread(ctx context.Context, groups []*group) error {
	if o, err := c.readOverview(ctx); err != nil || seconds(o.StatsAge) > c.MaxOverdue {
		return err // the check "maintainer" reports old statistics
	}
	type queue struct {
		Name                   string
		Partitions, LagSeconds int64
	}
	queues, err := readQueues[queue](ctx, c, "unread messages", func(ctx context.Context) (json.RawMessage, error) {
		return c.reportsDB().QueuePage(ctx, c.scope(), reports.QueueFilter{}, store.SortedPage{Sort: "lag", Limit: maxQueues})
	})
	groupLag, partitionsRead := map[string]int64{}, map[string]int64{}
	for _, g := range groups {
		groupLag[g.Queue] = max(groupLag[g.Queue], g.LagSeconds)
		partitionsRead[g.Queue] = max(partitionsRead[g.Queue], g.Partitions)
	}
	for _, q := range queues {
		// A group that reads all partitions may have caught up since the statistics were computed.
		if partitionsRead[q.Name] < q.Partitions && seconds(q.LagSeconds-groupLag[q.Name]) > c.MaxLag {
			c.add(Finding{
				Kind: "unread", Severity: Warning, Queue: q.Name,
				Problem: fmt.Sprintf("Queue %q has a message that no group has read for %s.", q.Name, duration(seconds(q.LagSeconds))),
				Advice:  "Start a consumer, or check that producers and consumers use the same queue name.",
			})
		}
	}
	return err
}
