package commands

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/queenctl/internal/manifest"
)

func newWebhookExport(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export [QUEUE]", Short: "Write the definitions of webhooks, for apply",
		Long: `Write the webhooks of all queues, or of one, as the documents that "apply" reads. They
have no secret, and null for the value of each header, which keeps the stored one. The
format is YAML unless -o names another. The exit code is 4 if there is no webhook.`,
		Example: "  queenctl webhook export > webhooks.yaml",
		PreRun:  a.defaultToYAML,
	}
	readQueue := a.addOptionalQueue(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if a.out.Tabular() {
			return errExportAsTable
		}
		queue, err := readQueue(args)
		if err != nil {
			return err
		}
		if err := a.checkSeesWholeURLs(cmd.Context()); err != nil {
			return err
		}
		var definitions []manifest.WebhookDefinition
		for webhook, err := range a.client.Webhooks(cmd.Context(), queue) {
			if err != nil {
				return err
			}
			definition, err := manifest.DefineWebhook(webhook)
			if err != nil {
				return err
			}
			definitions = append(definitions, definition)
		}
		return printDefinitions(a, definitions)
	}
	return cmd
}

// checkSeesWholeURLs prevents an export that would remove the queries of the URLs when it is applied.
func (a *app) checkSeesWholeURLs(ctx context.Context) error {
	me, err := a.get(ctx, "/auth/me", nil)
	if err == nil && !gjson.GetBytes(me, `roles.#(=="admin")`).Exists() {
		return withExit(exitAuth, errors.New("the export needs the role admin, because other roles see URLs without their queries"))
	}
	return err
}
