package commands

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/manifest"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

var errExportAsTable = usagef("apply cannot read a table; use -o yaml or -o json")

func (a *app) defaultToYAML(*cobra.Command, []string) {
	if a.flags.output.Format == "" {
		a.flags.output.Format = string(output.YAML)
	}
}

func newQueueExport(a *app) *cobra.Command {
	var filter client.QueueFilter
	cmd := &cobra.Command{
		Use:   "export [QUEUE...]",
		Short: "Write the definitions of queues, for apply",
		Long: `Write the definitions of the named queues, or of all, as the documents that "apply"
reads. Each has the labels, and the options that differ from their defaults. That of an
SQS queue also has its attributes and tags. The format is YAML unless -o names another.
The exit code is 4 if there is no queue.

For the messages of a queue, see "queenctl export", and for its webhooks "webhook export".`,
		Example: `  queenctl queue export > queues.yaml
  queenctl queue export --namespace shop | queenctl apply -f - --context staging`,
		Args:              nameArgs(0, math.MaxInt),
		ValidArgsFunction: a.completeQueues,
		PreRun:            a.defaultToYAML,
		RunE: func(cmd *cobra.Command, names []string) error {
			if a.out.Tabular() {
				return errExportAsTable
			}
			if len(names) > 0 && filter != (client.QueueFilter{}) {
				return usagef("name either queues, or labels with --namespace or --task")
			}
			definitions, err := a.definitions(cmd.Context(), names, filter)
			if err != nil {
				return err
			}
			return printDefinitions(a, definitions)
		},
	}
	addLabelFilters(cmd, &filter.Namespace, &filter.Task)
	return cmd
}

// definitions reads the named queues, or else those that match the filter, in the order of their names.
func (a *app) definitions(ctx context.Context, names []string, filter client.QueueFilter) ([]manifest.Definition, error) {
	listed := len(names) == 0
	if listed {
		for queue, err := range a.client.Queues(ctx, filter) {
			if err != nil {
				return nil, err
			}
			names = append(names, queue.Name)
		}
	}
	progress := a.out.Progress("queues read")
	defer progress.Stop()
	var definitions []manifest.Definition
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		queue, err := a.client.Queue(ctx, name)
		if listed && errors.Is(err, client.ErrNotFound) {
			continue // deleted meanwhile
		} else if err != nil {
			return nil, a.explainNotFound(ctx, client.Scope{Queue: name}, err)
		}
		definition, err := manifest.Define(ctx, a.client, queue)
		if isUnknownRoute(err) {
			a.out.Warnf("only the native options of the SQS queue %q are exported, because the broker is too old to show its attributes", name)
		} else if err != nil {
			return nil, err
		}
		definitions = append(definitions, definition)
		progress.Add(1)
	}
	return definitions, nil
}

func printDefinitions[T any](a *app, definitions []T) error {
	if len(definitions) == 0 {
		return errNothing
	}
	if a.out.Format() != output.YAML {
		return a.out.Rows(definitions, "")
	}
	for _, definition := range definitions {
		if err := a.out.Line(definition); err != nil {
			return err
		}
	}
	return nil
}
