package commands

import (
	"cmp"
	"context"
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
	var confirm confirmFunc
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create and change queues and webhooks from a YAML or JSON file",
		Long: `Set the defaults of new queues, and create and change queues, consumer groups and
webhooks, as the documents of a file say.

  kind: QueueDefaults
  config:
    maxDeliveries: 5
  ---
  kind: Queue            # the default
  name: orders
  namespace: shop
  config:
    leaseTime: 60
  ---
  kind: ConsumerGroup
  name: billing
  queue: orders
  start-at: beginning    # or end, or a time
  limits:                # they stay if this is omitted; {} removes them
    partitionRatePerSecond: 5
    maxRunning: 20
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
  ---
  name: jobs
  sqs:                    # makes it an SQS queue; without this key, attributes and tags stay
    attributes: {VisibilityTimeout: 60}
    tags: {team: shop}

A document replaces all options, so those that it omits return to their defaults. But that
never starts or shortens a retention. A queue also keeps its halting, limits, dead letters
and a longer dedup window until the document has another value for them, or null. So does
an SQS queue with its retention period, redrive policies, and FIFO delay and deduplication. A
Webhook without a secret keeps its own, or gets one that is printed once. start-at
applies only to a new group; seek-to moves a group each time that the file is applied.

QueueDefaults is applied first, and changes no queue that has no document. Removing a document deletes nothing.

A webhook's URL, secret and header values are text, {env: NAME} or {file: PATH}, relative
to the file. A file can thus send your secrets to its URL, so read it before you apply it.
null keeps a stored URL or header. --dry-run cannot compare secrets and header values.

All documents are checked before anything changes. The exit code is 4 if there are none.
A change that deletes or skips stored messages needs --yes.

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
			var risks []string
			for _, step := range steps {
				if step.Risk != "" {
					risks = append(risks, step.Risk)
				}
			}
			if len(risks) > 0 && !dryRun {
				err = confirm("%s", strings.Join(risks, "; and "))
			}
			return a.runSteps(cmd.Context(), steps, dryRun, err)
		},
	}
	confirm = addYes(cmd)
	cmd.Flags().StringArrayVarP(&files, "file", "f", nil, "`file` with the documents, or - for standard input")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the difference to the present state, and change nothing")
	return cmd
}

// runSteps applies the steps and prints them. If they are unconfirmed, it prints a dry run and returns that error.
func (a *app) runSteps(ctx context.Context, steps []manifest.Step, dryRun bool, unconfirmed error) error {
	if dryRun || unconfirmed != nil {
		return cmp.Or(unconfirmed, a.printSteps(steps, true))
	}
	for i := range steps {
		if err := steps[i].Apply(ctx, a.client); err != nil {
			return cmp.Or(fmt.Errorf("%w; %d of %d documents were applied", err, i, len(steps)), a.printSteps(steps[:i], false))
		}
	}
	return a.printSteps(steps, false)
}

func (a *app) readManifest(file string) ([]manifest.Document, error) {
	text, err := input.ReadFile(file, a.stdin)
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable || errors.Is(err, input.ErrEncoding) {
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
			a.out.Warnf("%s: %s", manifest.Title(step.Kind, step.Name), warning)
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
	text.WriteString(step.Kind)
	if step.Name != "" {
		text.WriteString(" " + step.Name)
	}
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
	if step.Risk != "" && dryRun {
		fmt.Fprintf(text, "  ! this would %s\n", step.Risk)
	}
}
