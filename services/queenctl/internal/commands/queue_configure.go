package commands

import (
	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/manifest"
)

func newQueueConfigure(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "configure QUEUE",
		Short: "Create a queue, or change its options",
		Long: `Create a queue, or change its options. Options without a flag keep their values.

A duration has a unit, as in 500ms, 45s or 7d. A plain number is seconds unless its
flag says otherwise. To turn something off, write --dlq=false.

A new or shorter retention also deletes stored messages, so it then needs --yes.`,
		Example: `  queenctl queue configure orders --lease-time 45s --retention 7d
  queenctl queue configure orders --retry-limit 5 --retry-delay 1s --on-exhausted halt
  queenctl queue configure orders --reset lease-time,retention`,
	}
	decodeOptions, confirm := addOptionFlags(cmd, optionFlags), addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var options client.QueueOptions
		if err := decodeOptions(&options); err != nil {
			return err
		}
		existed, err := a.queueExists(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		deletion, err := manifest.Deletion(cmd.Context(), a.client, args[0], options)
		if deletion != "" {
			err = confirm("%s", deletion)
		}
		if err != nil {
			return err
		}
		configured, err := a.client.ConfigureQueue(cmd.Context(), args[0], options)
		if err != nil {
			return err
		}
		a.warnAboutOptions(options, configured.Options, configured.Warnings)
		if !existed {
			if !a.out.Tabular() { // the JSON does not tell, and the name may be misspelt
				a.out.Notef("Created queue %q.", args[0])
			}
			return a.out.Result(configured.Raw, "Created queue %q.", args[0])
		}
		return a.out.Result(configured.Raw, "Configured queue %q.", args[0])
	}
	return cmd
}

func newQueueEndEncryption(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "end-encryption QUEUE",
		Short: "Let a queue store new payloads in the clear",
		Long: `Let a queue store new payloads in the clear, which "queue configure", "apply" and "queue delete" never do.
What is stored stays encrypted, and still needs its key. The queue may be a deleted one.`,
		Example: `  queenctl queue end-encryption orders --yes`,
	}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm("let queue %q store new payloads in the clear", args[0]); err != nil {
			return err
		}
		ended, err := a.client.EndEncryption(cmd.Context(), args[0])
		switch {
		case err != nil:
			return a.explainNotFound(cmd.Context(), client.Scope{Queue: args[0]}, err)
		case ended.Changed:
			return a.out.Result(ended.Raw, "Queue %q now stores new payloads in the clear.", args[0])
		}
		return a.out.Result(ended.Raw, "Queue %q did not encrypt.", args[0])
	}
	return cmd
}

// warnAboutOptions names the options that were stored but do not do what the user asked for.
func (a *app) warnAboutOptions(sent, stored client.QueueOptions, warnings []client.OptionWarning) {
	for _, warning := range warnings {
		a.warnIfAny(warning.Option + ": " + warning.Message)
	}
	if sent.MinPopWaitTime != nil && stored.MinPopWaitTime != nil && *sent.MinPopWaitTime != *stored.MinPopWaitTime {
		a.warnIfAny("the broker has limited --min-pop-wait to " + stored.MinPopWaitTime.String())
	}
}
