package commands

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/services/queenctl/internal/input"
	"github.com/queenmq/queen/services/queenctl/internal/manifest"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newApply(a *app) *cobra.Command {
	var files []string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create and change queues and webhooks from a YAML or JSON file",
		Long: `Create and change queues and webhooks, and move consumer groups, as the documents of
a file say.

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
  ---
  kind: Webhook
  name: shipping         # its group
  queue: orders
  url: http://localhost:8080/orders
  secret: {env: SHIPPING_SECRET}
  headers:
    Authorization: {file: shipping.auth}
  config:
    ratePerSecond: 50

A Queue or Webhook replaces all options, so those that it omits return to their
defaults. A Webhook without a secret keeps its own, or gets one that is printed once.
A group seeks each time that the file is applied. All documents are checked
before anything changes. The exit code is 4 if there are none.

"queue export" and "webhook export" write such documents. apply also reads the
output of "queue describe" and "webhook get".`,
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
	documents, err := manifest.Parse(text, filepath.Dir(file), time.Now())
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
	var secrets []generatedSecret
	for _, step := range steps {
		if step.Secret != "" {
			secrets = append(secrets, generatedSecret{step.Queue, step.Name, step.Secret})
		}
		for _, warning := range step.Warnings {
			a.out.Warnf("%s %q: %s", step.Kind, step.Name, warning)
		}
	}
	return a.printWithSecrets(secrets, func(out *output.Printer) error {
		if a.flags.output.Quiet && !dryRun && !out.Structured() {
			return nil
		}
		return writeSteps(out, steps, dryRun)
	})
}

func writeSteps(out *output.Printer, steps []manifest.Step, dryRun bool) error {
	if !out.Tabular() {
		return out.Rows(map[string]any{"dryRun": dryRun, "documents": steps}, "documents")
	}
	var text strings.Builder
	for _, step := range steps {
		describeStep(&text, step, dryRun)
	}
	return out.Printf("%s", text.String())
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
		from, _ := json.Marshal(change.From) // it was read from JSON or YAML
		to, _ := json.Marshal(change.To)
		switch {
		case change.Hidden:
			fmt.Fprintf(text, "  ~ %s (not shown)\n", change.Option)
		case change.From == nil:
			fmt.Fprintf(text, "  + %s: %s\n", change.Option, to)
		case change.Reset:
			fmt.Fprintf(text, "  - %s: %s -> %s (default)\n", change.Option, from, to)
		default:
			fmt.Fprintf(text, "  ~ %s: %s -> %s\n", change.Option, from, to)
		}
	}
	if step.Secret != "" {
		fmt.Fprintf(text, "  + secret, shown only this once: %s\n", step.Secret)
	}
	if len(step.NotCompared) > 0 {
		fmt.Fprintf(text, "  ? not compared, because no read shows their values: %s\n", strings.Join(step.NotCompared, ", "))
	}
	if seek := step.Seek; seek != nil && step.Result != manifest.Unchanged {
		fmt.Fprintf(text, "  ~ seek to %s: %d skipped, %d delivered again, %d leases and %d halts ended\n",
			seek.To, seek.Skipped, seek.Redelivered, seek.LeasesEnded, seek.HaltsEnded)
	}
}
