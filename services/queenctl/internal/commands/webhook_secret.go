package commands

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/credential"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newWebhookRotateSecret(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rotate-secret QUEUE GROUP", Short: "Change the secret of a webhook",
		Long: `Change the secret of a webhook to the given one, or to a generated one that is printed
only this once. The previous secret also signs for 24 hours. A second change in that time
needs --yes, because the oldest secret then stops signing at once.`,
		Example: `  queenctl webhook rotate-secret orders billing
  queenctl webhook rotate-secret orders billing --secret-file billing.secret`,
	}
	readSecret, confirm := a.addSecret(cmd), addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		given, err := readSecret()
		if err != nil {
			return err
		}
		present, err := a.client.Webhook(cmd.Context(), args[0], args[1])
		if err != nil {
			return explainMissingWebhook(args[0], args[1], err)
		}
		if expires := present.OldSecretExpiresAt; !expires.IsZero() {
			if err := confirm("end the previous secret, which still signs until %s", expires.UTC().Format(time.RFC3339)); err != nil {
				return err
			}
		}
		settings := present.Settings()
		settings.Secret = cmp.Or(given, client.NewWebhookSecret())
		stored, err := a.client.SetWebhook(cmd.Context(), settings)
		if err != nil {
			if given == "" && (client.Temporary(err) || cmd.Context().Err() != nil) {
				a.out.Warnf("the change may have taken effect; to complete it, use 'queenctl webhook set' with the secret %s", settings.Secret)
			}
			return err
		}
		return a.printWebhookChange(stored, given == "", describeRotation(present, stored))
	}
	return cmd
}

func describeRotation(before, after client.Webhook) string {
	if after.OldSecretExpiresAt.Equal(before.OldSecretExpiresAt) {
		return "The webhook already has this secret."
	}
	return fmt.Sprintf("Changed the secret. The previous one also signs until %s.", after.OldSecretExpiresAt.UTC().Format(time.RFC3339))
}

// addSecret adds the flags that give a secret. The returned function yields "" if none is used.
func (a *app) addSecret(cmd *cobra.Command) (read func() (string, error)) {
	f, flags := cmd.Flags(), []string{"secret", "secret-file", "secret-env"}
	f.String("secret", "", "the `secret`: whsec_ and the base64 of 24 to 64 bytes; other users of this machine can see it")
	f.String("secret-file", "", "`file` with the secret, or - for standard input")
	f.String("secret-env", "", "environment `variable` with the secret")
	cmd.MarkFlagsMutuallyExclusive(flags...)
	return func() (string, error) {
		for _, flag := range flags {
			if !f.Changed(flag) {
				continue
			}
			secret, err := a.readCredential(flag, f.Lookup(flag).Value.String())
			if err = cmp.Or(err, credential.CheckSecret(secret)); err != nil {
				return "", usagef("--%s: %w", flag, err)
			}
			return secret, nil
		}
		return "", nil
	}
}

// readCredential returns the value that a flag gives, from the place that the end of its name says.
func (a *app) readCredential(flag, text string) (string, error) {
	switch {
	case text == "": // as from an unset variable of a script
		return "", errors.New("it must not be empty")
	case strings.HasSuffix(flag, "-file"):
		return credential.FromFile(text, a.stdin)
	case strings.HasSuffix(flag, "-env"):
		return credential.FromEnv(text)
	}
	return strings.TrimSpace(text), nil
}

// printWebhookChange prints the result of a PUT, with its secret only if that was generated.
func (a *app) printWebhookChange(w client.Webhook, generated bool, summary string) error {
	if !generated {
		return a.out.Result(withoutSecret(w.Raw), "%s", summary)
	}
	return a.printWithSecrets([]generatedSecret{{w.Queue, w.Group, w.Secret}}, func(out *output.Printer) error {
		return out.Result(w.Raw, "%s The secret is shown only this once: %s", summary, w.Secret)
	})
}

// withoutSecret keeps the order of the other members.
func withoutSecret(webhook json.RawMessage) json.RawMessage {
	var members []string
	for name, value := range gjson.ParseBytes(webhook).ForEach {
		if name.Str != "secret" {
			members = append(members, name.Raw+":"+value.Raw)
		}
	}
	return json.RawMessage("{" + strings.Join(members, ",") + "}")
}

type generatedSecret struct{ queue, group, secret string }

// printWithSecrets calls write, and then prints on standard error the secrets that -q, a jsonpath or
// a failed write has kept from standard output, because they cannot be read again.
func (a *app) printWithSecrets(secrets []generatedSecret, write func(*output.Printer) error) error {
	var written strings.Builder
	out, err := a.newPrinter(io.MultiWriter(a.stdout, &written))
	if err == nil {
		err = write(out)
	}
	for _, s := range secrets {
		if !strings.Contains(written.String(), s.secret) {
			a.out.Warnf("the secret of webhook %q of queue %q is shown only this once: %s", s.group, s.queue, s.secret)
		}
	}
	return err
}
