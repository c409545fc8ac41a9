package commands

import (
	"context"
	"errors"

	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
)

// labelTotals has those members of the overview that are sums over queues.
type labelTotals struct {
	Queues     int                  `json:"queues"`
	Partitions int64                `json:"partitions"`
	Namespaces int                  `json:"namespaces"`
	Tasks      int                  `json:"tasks"`
	Messages   client.MessageCounts `json:"messages"`
}

// showLabelStatus adds up the live counts of the queues with the labels, because the overview has no filter.
func (a *app) showLabelStatus(ctx context.Context, namespace, task string) error {
	list, err := a.get(ctx, liveQueuesRoute, nil)
	if err != nil {
		return err
	}
	var totals labelTotals
	namespaces, tasks := map[string]bool{}, map[string]bool{}
	for row, err := range matching(gjson.GetBytes(list, "queues"), map[string]string{"namespace": namespace, "task": task}) {
		if err != nil {
			return err
		}
		queue, err := a.client.Queue(ctx, gjson.GetBytes(row.Raw, "name").Str)
		if errors.Is(err, client.ErrNotFound) {
			continue // deleted meanwhile
		} else if err != nil {
			return err
		}
		totals.add(queue.Messages, gjson.GetBytes(row.Raw, "partitions").Int())
		namespaces[queue.Namespace], tasks[queue.Task] = true, true
	}
	delete(namespaces, "")
	delete(tasks, "")
	totals.Namespaces, totals.Tasks = len(namespaces), len(tasks)
	if totals.Queues == 0 {
		a.hint("no queue has these labels; see 'queenctl queue list'")
	}
	return a.out.Object(totals, totalColumns()...)
}

func (t *labelTotals) add(messages client.MessageCounts, partitions int64) {
	t.Queues++
	t.Partitions += partitions
	t.Messages.Total += messages.Total
	t.Messages.Pending += messages.Pending
	t.Messages.Processing += messages.Processing
	t.Messages.Completed += messages.Completed
	t.Messages.DeadLetters += messages.DeadLetters
}
