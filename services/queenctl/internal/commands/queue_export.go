package commands

import (
	"context"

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
reads. Each has the labels and all options, so it gives the same queue under any defaults.
That of an SQS queue also has its attributes and tags. A document follows for each group with
limits. The format is YAML unless -o names another. The exit code is 4 if there is no queue.

For the messages of a queue, see "queenctl export", and for its webhooks "webhook export".`,
		Example: `  queenctl queue export > queues.yaml
  queenctl queue export --namespace shop | queenctl apply -f - --context staging`,
		PreRun: a.defaultToYAML,
		RunE: func(cmd *cobra.Command, names []string) error {
			if a.out.Tabular() {
				return errExportAsTable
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

func (a *app) definitions(ctx context.Context, names []string, filter client.QueueFilter) (definitions []any, err error) {
	err = a.eachQueue(ctx, names, filter, func(queue client.Queue) error {
		definition, err := manifest.Define(ctx, a.client, queue)
		if err != nil {
			return err
		}
		definitions = append(definitions, definition)
		groups, err := manifest.DefineLimits(ctx, a.client, queue.Name)
		for _, group := range groups {
			definitions = append(definitions, group)
		}
		return err
	})
	return definitions, err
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
