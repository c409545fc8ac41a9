package manifest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// retentionOptions are the options that decide when a message is deleted.
var retentionOptions = []string{"retentionEnabled", "retentionSeconds", "completedRetentionSeconds", "maxWaitTimeSeconds"}

// deletionAges returns the ages in seconds at which any message and a completed one are deleted. 0 means never.
func deletionAges(options map[string]any) (all, completed float64) {
	sooner := func(a, b float64) float64 {
		if a == 0 || b == 0 {
			return a + b
		}
		return min(a, b)
	}
	all = seconds(options["maxWaitTimeSeconds"])
	if options["retentionEnabled"] != true {
		return all, all
	}
	all = sooner(all, seconds(options["retentionSeconds"]))
	return all, sooner(all, seconds(options["completedRetentionSeconds"]))
}

// deletion says which stored messages a change of options deletes sooner than before, or returns "".
func deletion(queue client.Queue, before, after map[string]any) string {
	age := func(seconds float64) string { return output.Duration(time.Duration(seconds) * time.Second) }
	shortened := func(from, to float64) bool { return to > 0 && (from == 0 || to < from) }
	oldAll, oldCompleted := deletionAges(before)
	all, completed := deletionAges(after)
	var which []string
	if shortened(oldAll, all) {
		which = append(which, "those older than "+age(all)+", consumed or not")
	}
	if shortened(oldCompleted, completed) && completed != all {
		which = append(which, "the completed ones older than "+age(completed))
	}
	if len(which) == 0 || queue.Messages.Total == 0 {
		return ""
	}
	return fmt.Sprintf("delete, of the %s in queue %q, %s", output.Counted(queue.Messages.Total, "message"), queue.Name, strings.Join(which, ", and "))
}

// Deletion says which stored messages [client.Client.ConfigureQueue] would delete with these options, or returns "".
func Deletion(ctx context.Context, c *client.Client, name string, change client.QueueOptions) (string, error) {
	var given map[string]any
	if err := convert(change, &given); err != nil {
		return "", err
	}
	named := map[string]any{}
	for _, option := range retentionOptions {
		if value, ok := given[option]; ok {
			named[option] = value
		}
	}
	if len(named) == 0 {
		return "", nil
	}
	queue, err := c.Queue(ctx, name)
	if errors.Is(err, client.ErrNotFound) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	defaults, defaultsErr := effectiveDefaults(ctx, c)
	before, err := allOptions(queue.Options)
	if err = errors.Join(defaultsErr, err); err != nil {
		return "", err
	}
	return deletion(queue, before, written(before, defaults, named, true)), nil
}
