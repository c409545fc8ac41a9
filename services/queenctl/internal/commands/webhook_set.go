package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/manifest"
)

var (
	rateOption = optionKind{"float", func(text string) (any, error) {
		value, err := strconv.ParseFloat(text, 64)
		if err != nil || !(value > 0 && value <= math.MaxFloat64) {
			return nil, errors.New("use a number above 0, such as 50 or 0.5, or --reset rate for no limit")
		}
		return value, nil
	}}
	// The API counts milliseconds, but most people who type 30 mean seconds.
	timeoutOption = optionKind{"duration", func(text string) (any, error) {
		if _, err := strconv.ParseFloat(text, 64); err == nil {
			return nil, errors.New("add a unit, as in 30s or 500ms")
		}
		return millisOption.parse(text)
	}}
)

// filterOption collects the values of a repeated flag.
func filterOption() optionKind {
	filter := map[string][]string{}
	return optionKind{"stringArray", func(text string) (any, error) {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" || !utf8.ValidString(text) {
			return nil, errors.New("use name=value in UTF-8, or --reset filter for no filter")
		}
		filter[name] = append(filter[name], value)
		return filter, nil
	}}
}

func webhookOptionFlags() []optionFlag {
	flag := func(name string, kind optionKind, option, usage string, words ...string) optionFlag {
		return optionFlag{flag: name, kind: kind, options: []string{option}, usage: usage, words: words}
	}
	return []optionFlag{
		flag("subscription-mode", textOption, "subscriptionMode", "whether a new webhook gets the stored messages: all or new (required if there are any)", "new", "all"),
		flag("timeout", timeoutOption, "timeoutMs", "limit for a whole request, up to 15m (default: 30s)"),
		flag("concurrency", intOption, "concurrency", "most requests under way, 1 to 1000 (default: 16)"),
		flag("rate", rateOption, "ratePerSecond", "most requests begun per second (default: no limit)"),
		flag("filter", filterOption(), "filter", "deliver only messages with this header, as `name=value`; repeat it for more values or names"),
		flag("retry-limit", intOption, "retryLimit", "how often a failed request is repeated (default: 30)"),
		flag("retry-delay", millisOption, "retryDelay", "wait after a failure (a number is milliseconds; default: 5s)"),
		flag("retry-backoff", factorOption, "retryBackoff", "multiply the delay by this for each further failure (default: 2)"),
		flag("retry-max-delay", millisOption, "retryMaxDelay", "longest retry delay (a number is milliseconds; default: 1h)"),
		flag("on-exhausted", textOption, "onExhausted", "what follows the last retry: halt or dlq (default: halt)", "halt", "dlq"),
	}
}

func newWebhookSet(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "set QUEUE GROUP", Aliases: []string{"create", "configure"}, Short: "Create a webhook, or change its settings",
		Long: `Create a webhook, or change its settings. Settings and headers without a flag keep
their values. --filter replaces the whole filter.

A new webhook needs --url. Unless you give it a secret, it gets a generated one, which
is printed only this once. If its group exists, the webhook takes that over from its
consumers, which needs --yes. Otherwise, if the queue has messages,
--subscription-mode must say whether the webhook gets them.`,
		Example: `  queenctl webhook set orders billing --url http://localhost:8080/orders
  queenctl webhook set orders billing --header-env Authorization=BILLING_AUTH --rate 50
  queenctl webhook set orders billing --filter type=paid --filter type=refunded
  queenctl webhook set orders billing --reset rate,filter --remove-header Authorization`,
	}
	edit, confirm := a.addWebhookSettings(cmd), addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		present, err := a.client.Webhook(cmd.Context(), args[0], args[1])
		isNew := isMissingWebhook(err)
		if err != nil && !isNew {
			return err
		}
		settings := present.Settings()
		settings.Queue, settings.Group = args[0], args[1]
		if err := edit(&settings); err != nil {
			return err
		}
		if !isNew && cmd.Flags().Changed("subscription-mode") {
			a.out.Notef("--subscription-mode does not move an existing group; see 'queenctl replay'.")
		}
		if cmd.Flags().Changed("filter") {
			a.warnOfCommas(settings.Options.Filter)
		}
		return a.setWebhook(cmd.Context(), settings, present, isNew, confirm)
	}
	return cmd
}

// addWebhookSettings adds the flags of set. The returned function changes the settings that they name.
func (a *app) addWebhookSettings(cmd *cobra.Command) (edit func(*client.WebhookSet) error) {
	var url string
	addNameFlag(cmd, &url, "url", "http or https `URL` of the endpoint")
	readSecret, editHeaders, decodeOptions := a.addSecret(cmd), a.addWebhookHeaders(cmd), addOptionFlags(cmd, webhookOptionFlags())
	return func(s *client.WebhookSet) (err error) {
		if s.URL = cmp.Or(url, s.URL); s.URL == "" {
			return usagef("queue %q has no webhook %q; add --url to create it", s.Queue, s.Group)
		}
		if s.Secret, err = readSecret(); err != nil {
			return err
		}
		if err := editHeaders(s); err != nil {
			return err
		}
		if cmd.Flags().Changed("filter") {
			s.Options.Filter = nil // decoding would add to the present one
		}
		return decodeOptions(&s.Options)
	}
}

// warnOfCommas points out a value that may be meant as a list, because the messages that a filter rejects are not sent later.
func (a *app) warnOfCommas(filter map[string][]string) {
	for name, values := range filter {
		for _, value := range values {
			if strings.Contains(value, ",") {
				a.out.Warnf("the filter of %q has %q as one value; repeat --filter to accept several", name, value)
			}
		}
	}
}

func (a *app) setWebhook(ctx context.Context, settings client.WebhookSet, present client.Webhook, isNew bool, confirm confirmFunc) error {
	if isNew {
		risk, err := manifest.Takeover(ctx, a.client, settings.Queue, settings.Group)
		if risk != "" {
			err = confirm("%s", risk)
		}
		if err != nil {
			return err
		}
	}
	queueExisted, err := a.queueExists(ctx, settings.Queue)
	if err != nil {
		return err
	}
	stored, err := a.client.SetWebhook(ctx, settings)
	if rejection, ok := errors.AsType[*client.Error](err); ok && rejection.Code == "webhook_start_required" {
		return usagef("queue %q has stored messages; add --subscription-mode all to send them too, or --subscription-mode new to leave them out", settings.Queue)
	}
	if err != nil {
		return err
	}
	if until := present.OldSecretExpiresAt; !until.IsZero() && stored.OldSecretExpiresAt.After(until) {
		a.out.Warnf("only the two latest secrets sign, so the one before them has stopped early")
	}
	if !queueExisted {
		a.out.Notef("Created queue %q.", settings.Queue)
	}
	verb := "Configured"
	if stored.Created {
		verb = "Created"
	}
	generated := settings.Secret == "" && stored.Secret != ""
	return a.printWebhookChange(stored, generated, fmt.Sprintf("%s webhook %q of queue %q.", verb, stored.Group, stored.Queue))
}
