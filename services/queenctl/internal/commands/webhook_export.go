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
have no secret. The value of each header is null, which keeps the stored one. So is a URL
with a path or a query, which may hold a credential; use --with-urls for a copy to
another installation. The format is YAML unless -o names another. The exit code is 4 if
there is no webhook.`,
		Example: "  queenctl webhook export > webhooks.yaml",
		PreRun:  a.defaultToYAML,
	}
	readQueue := a.addOptionalQueue(cmd)
	withURLs := cmd.Flags().Bool("with-urls", false, "write every URL in full")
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
			definition, err := manifest.DefineWebhook(webhook, *withURLs)
			if err != nil {
				return err
			}
			definitions = append(definitions, definition)
		}
		return printDefinitions(a, definitions)
	}
	return cmd
}

// checkSeesWholeURLs prevents an export that would remove the paths of the URLs when it is applied.
func (a *app) checkSeesWholeURLs(ctx context.Context) error {
	me, err := a.get(ctx, "/auth/me", nil)
	if err == nil && !gjson.GetBytes(me, `roles.#(=="admin")`).Exists() {
		return withExit(exitAuth, errors.New("the export needs the role admin, because other roles see only the hosts of URLs"))
	}
	return err
}
