package commands

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/services/queenctl/internal/input"
	"github.com/queenmq/queen/services/queenctl/internal/manifest"
)

func newApply(a *app) *cobra.Command {
	var files []string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create and change queues from a YAML or JSON file",
		Long: `Create and change queues, and move consumer groups, as the documents of a file say.

  kind: Queue            # the default
  name: orders
  namespace: shop
  config:
    leaseTime: 60
  ---
  kind: ConsumerGroup
  name: billing
  queue: orders
  seek-to: beginning     # or end, or a time

A Queue replaces all options, so those that it omits return to their defaults.
A group seeks each time that the file is applied. All documents are checked
before anything changes. The exit code is 4 if there are none.

"queue export" writes such documents. apply also reads the output of "queue describe".`,
		Example: `  queenctl apply -f queues.yaml --dry-run
  echo '{"name":"orders","config":{"retryLimit":5}}' | queenctl apply -f -`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(files) != 1 {
				return usagef("apply needs -f exactly once, with a file or - for standard input")
			}
			documents, err := a.readManifest(files[0])
			if err != nil {
				return err
			}
			steps, err := manifest.Plan(cmd.Context(), a.client, documents)
			if err != nil {
				return fmt.Errorf("%w; nothing was changed", err)
			}
			for i := 0; i < len(steps) && !dryRun; i++ {
				if err = steps[i].Apply(cmd.Context(), a.client); err != nil {
					err = fmt.Errorf("%w; %d of %d documents were applied", err, i, len(steps))
					steps = steps[:i]
				}
			}
			if printErr := a.printSteps(steps, dryRun); err == nil {
				err = printErr
			}
			return err
		},
	}
	cmd.Flags().StringArrayVarP(&files, "file", "f", nil, "`file` with the documents, or - for standard input")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the difference to the present state, and change nothing")
	return cmd
}

func (a *app) readManifest(file string) ([]manifest.Document, error) {
	text, err := input.ReadFile(file, a.stdin)
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable || input.IsEncoding(err) {
		return nil, withExit(exitUsage, err)
	} else if err != nil {
		return nil, err
	}
	documents, err := manifest.Parse(text, time.Now())
	if err != nil {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			a.out.Warnf("%s", line)
		}
		return nil, usagef("the documents have mistakes, so nothing was changed")
	}
	if len(documents) == 0 {
		return nil, errNothing
	}
	return documents, nil
}

func (a *app) printSteps(steps []manifest.Step, dryRun bool) error {
	for _, step := range steps {
		for _, warning := range step.Warnings {
			a.out.Warnf("%s %q: %s", step.Kind, step.Name, warning)
		}
	}
	if a.flags.output.Quiet && !dryRun && !a.out.Structured() {
		return nil
	}
	if !a.out.Tabular() {
		return a.out.Rows(map[string]any{"dryRun": dryRun, "documents": steps}, "documents")
	}
	var text strings.Builder
	for _, step := range steps {
		describeStep(&text, step, dryRun)
	}
	return a.out.Printf("%s", text.String())
}

func describeStep(text *strings.Builder, step manifest.Step, dryRun bool) {
	fmt.Fprintf(text, "%s %s", step.Kind, step.Name)
	if step.Queue != "" {
		fmt.Fprintf(text, " in %s", step.Queue)
	}
	if dryRun && step.Result != manifest.Unchanged {
		text.WriteString(" would be")
	}
	fmt.Fprintf(text, " %s\n", step.Result)
	for _, change := range step.Changes {
		from, _ := json.Marshal(change.From) // a number, a string or a boolean
		to, _ := json.Marshal(change.To)
		switch {
		case change.From == nil:
			fmt.Fprintf(text, "  + %s: %s\n", change.Option, to)
		case change.Reset:
			fmt.Fprintf(text, "  - %s: %s -> %s (default)\n", change.Option, from, to)
		default:
			fmt.Fprintf(text, "  ~ %s: %s -> %s\n", change.Option, from, to)
		}
	}
	if seek := step.Seek; seek != nil && step.Result != manifest.Unchanged {
		fmt.Fprintf(text, "  ~ seek to %s: %d skipped, %d delivered again, %d leases and %d halts ended\n",
			seek.To, seek.Skipped, seek.Redelivered, seek.LeasesEnded, seek.HaltsEnded)
	}
}
