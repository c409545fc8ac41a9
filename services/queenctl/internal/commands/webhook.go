package commands

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newWebhook(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "webhook", Aliases: []string{"webhooks"}, Short: "Deliver the messages of a queue to an HTTP endpoint",
		Long: `Deliver the messages of a queue to an HTTP endpoint. A webhook is a consumer group that
the brokers run, so lag, pause, resume, replay, stuck, skip and dlq work with its group.`,
		Example: "  queenctl webhook set orders billing --url http://localhost:8080/orders\n  queenctl webhook list",
	}
	for _, sub := range []*cobra.Command{newWebhookSet(a), newWebhookGet(a), newWebhookDelete(a), newWebhookTest(a), newWebhookRotateSecret(a)} {
		sub.ValidArgsFunction = completeArgs(a.completeQueues, a.completeWebhooks)
		a.withQueueCommands(cmd, sub)
	}
	return a.withQueueCommands(cmd, newWebhookList(a), newWebhookExport(a))
}

func (a *app) completeWebhooks(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.completeNamesAt(cmd, "/api/v1/webhooks", queryOf("queue", args[0], "limit", completionLimit), "webhooks.#.group", prefix)
}

// isMissingWebhook tells the 404 for a webhook from the 404 for a wrong path in the broker's URL.
func isMissingWebhook(err error) bool {
	return errors.Is(err, client.ErrNotFound) && !isUnknownRoute(err)
}

// explainMissingWebhook replaces the 404 for a webhook by an error that names it.
func explainMissingWebhook(queue, group string, err error) error {
	if isMissingWebhook(err) {
		return unknownf("queue %q has no webhook %q; see 'queenctl webhook list'", queue, group)
	}
	return err
}

func newWebhookGet(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "get QUEUE GROUP", Aliases: []string{"describe"}, Short: "Show the settings, state and recent errors of a webhook",
		Long:    "Show the settings, state and recent errors of a webhook. The exit code is 4 if there is none.",
		Example: "  queenctl webhook get orders billing",
		RunE: func(cmd *cobra.Command, args []string) error {
			webhook, err := a.client.Webhook(cmd.Context(), args[0], args[1])
			if isMissingWebhook(err) {
				a.hint(explainMissingWebhook(args[0], args[1], err).Error())
				return errNothing
			} else if err != nil {
				return err
			}
			if err := a.out.Object(webhook.Raw, webhookFields()...); err != nil {
				return err
			}
			return a.printRecentErrors(webhook)
		},
	}
}

// withoutQuery formats a URL for a table. Its query often holds a key, which should not appear on a screen unasked.
func withoutQuery(url output.Value) string {
	if path, query, _ := strings.Cut(url.String(), "?"); query != "" {
		return path + "?..."
	}
	return url.String()
}

func webhookFields() []output.Column {
	millis := func(v output.Value) string { return (time.Duration(v.Int()) * time.Millisecond).String() }
	return []output.Column{
		{Header: "Queue", Path: "queue"},
		{Header: "Group", Path: "group"},
		{Header: "URL", Path: "url", Format: withoutQuery},
		{Header: "State", Path: "state", Color: output.StateColor},
		{Header: "Broker", Path: "broker"},
		{Header: "In flight", Path: "inFlight"},
		{Header: "Throttled", Path: "throttled"},
		{Header: "Halted partitions", Path: "haltedPartitions"},
		{Header: "Last success", Path: "lastSuccessAt", Format: output.Time},
		{Header: "Headers", Path: "headers"},
		{Header: "Filter", Path: "filter"},
		{Header: "Subscription mode", Path: "subscriptionMode"},
		{Header: "Timeout", Path: "timeoutMs", Format: millis},
		{Header: "Concurrency", Path: "concurrency"},
		{Header: "Rate per second", Path: "ratePerSecond"},
		{Header: "Retry limit", Path: "retryLimit"},
		{Header: "Retry delay", Path: "retryDelay", Format: millis},
		{Header: "Retry backoff", Path: "retryBackoff"},
		{Header: "Retry max delay", Path: "retryMaxDelay", Format: millis},
		{Header: "On exhausted", Path: "onExhausted"},
		{Header: "Old secret expires", Path: "oldSecretExpiresAt", Format: output.Time},
		{Header: "Created", Path: "createdAt", Format: output.Time},
		{Header: "Updated", Path: "updatedAt", Format: output.Time},
	}
}

// printRecentErrors adds a second table. The other formats already have the errors.
func (a *app) printRecentErrors(webhook client.Webhook) error {
	if !a.out.Tabular() || len(webhook.RecentErrors) == 0 {
		return nil
	}
	if err := a.out.Printf("\n"); err != nil {
		return err
	}
	columns := []output.Column{
		{Header: "Failed at", Path: "at", Format: output.Time}, {Header: "Partition", Path: "partition", Max: 40},
		{Header: "Offset", Path: "offset"}, {Header: "Attempt", Path: "attempt"}, {Header: "Error", Path: "error"},
	}
	if slices.ContainsFunc(webhook.RecentErrors, func(e client.WebhookFailure) bool { return e.Response != "" }) {
		columns = append(columns, output.Column{Header: "Response", Path: "response", Max: 120})
	}
	return a.out.Rows(webhook.Raw, "recentErrors", columns...)
}

// addOptionalQueue lets a command take a queue as its argument or from --queue. The returned function
// checks that it exists, and returns "" if none is given.
func (a *app) addOptionalQueue(cmd *cobra.Command) (read func(args []string) (string, error)) {
	var queue string
	addNameFlag(cmd, &queue, "queue", "the `queue`, instead of the argument")
	return func(args []string) (string, error) {
		if len(args) == 1 {
			if queue != "" {
				return "", usagef("name the queue once: as the argument or with --queue")
			}
			queue = args[0]
		}
		return queue, a.checkNames(cmd.Context(), client.Scope{Queue: queue})
	}
}

func newWebhookList(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list [QUEUE]", Short: "List the webhooks of all queues, or of one",
		Example: "  queenctl webhook list\n  queenctl webhook list orders -o wide",
	}
	readQueue := a.addOptionalQueue(cmd)
	var window listWindow
	window.add(cmd, 0)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		queue, err := readQueue(args)
		if err = a.tolerateUnknown(err); err != nil {
			return err
		}
		if err := a.noteIfWebhooksAreOff(cmd.Context()); err != nil {
			return err
		}
		return printList(a, a.client.Webhooks(cmd.Context(), queue), window, []output.Column{
			{Header: "Queue", Path: "queue"},
			{Header: "Group", Path: "group"},
			{Header: "State", Path: "state", Color: output.StateColor},
			{Header: "URL", Path: "url", Format: withoutQuery, Max: 50},
			{Header: "In flight", Path: "inFlight"},
			{Header: "Halted", Path: "haltedPartitions"},
			{Header: "Throttled", Path: "throttled", Wide: true},
			{Header: "Broker", Path: "broker", Wide: true},
			{Header: "Last success", Path: "lastSuccessAt", Format: output.Time},
			{Header: "Last error at", Path: "lastError.at", Format: output.Time, Wide: true},
			{Header: "Last error", Path: "lastError.error", Max: 50},
		}...)
	}
	return cmd
}

func (a *app) noteIfWebhooksAreOff(ctx context.Context) error {
	enabled, err := a.client.WebhooksEnabled(ctx)
	if err == nil && !enabled {
		a.out.Notef("This broker runs no webhooks, because its QUEEN_WEBHOOK_ALLOW is not set.")
	}
	return err
}

func newWebhookDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete QUEUE GROUP", Short: "Delete a webhook and its group",
		Long: `Delete a webhook and its group, which loses its position. The exit code is 4 if there
is no such webhook. To stop the deliveries for a while, use "queenctl pause".`,
		Example: "  queenctl webhook delete orders billing --yes",
	}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm("delete webhook %q of queue %q, with its secret and its group", args[1], args[0]); err != nil {
			return err
		}
		result, err := a.client.DeleteWebhook(cmd.Context(), args[0], args[1])
		if err != nil {
			return err
		}
		if !result.Deleted {
			a.hint(explainMissingWebhook(args[0], args[1], client.ErrNotFound).Error())
			return errNothing
		}
		return a.out.Result(result.Raw, "Deleted webhook %q of queue %q.", args[1], args[0])
	}
	return cmd
}

func newWebhookTest(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "test QUEUE GROUP", Short: "Send a signed test request to the endpoint",
		Long: `Have the broker send one signed request with the body {"type":"queen.test"} and the header
Queen-Test: true. It consumes no message. The exit code is 1 unless the response is 2xx.`,
		Example: "  queenctl webhook test orders billing",
		RunE: func(cmd *cobra.Command, args []string) error {
			result, err := a.client.TestWebhook(cmd.Context(), args[0], args[1])
			if err != nil {
				return explainMissingWebhook(args[0], args[1], err)
			}
			if result.Delivered {
				return a.out.Result(result.Raw, "The endpoint responded with %d in %d ms.", result.Status, result.DurationMs)
			}
			// The failure decides the exit code, even if nobody reads the output.
			_ = a.out.Result(result.Raw, "Request %s failed after %d ms.", result.ID, result.DurationMs)
			if result.Response != "" {
				return usagef("the test was not delivered: %s; the response begins with %q", result.Error, result.Response)
			}
			return usagef("the test was not delivered: %s", result.Error)
		},
	}
}
