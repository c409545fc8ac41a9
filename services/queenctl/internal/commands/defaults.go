package commands

import (
	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/manifest"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newDefaults(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "defaults",
		Short: "Set the options that new queues get",
		Long: `Set the options that the tenant's new queues get, by whatever call they are created.
An option that a queue resets also returns to them.`,
		Example: `  queenctl defaults set --recommended
  queenctl defaults apply --dry-run`,
	}
	cmd.AddCommand(newDefaultsGet(a), newDefaultsSet(a), newDefaultsDelete(a), newDefaultsApply(a))
	return cmd
}

func newDefaultsGet(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "get",
		Aliases: []string{"describe"},
		Short:   "Show the defaults of new queues",
		Long: `Show the defaults of new queues, and their source: tenant, installation or none. A tenant's
overlay the installation's. With -o wide, and in JSON, "effective" adds the built-in
defaults of all other options.`,
		Example: `  queenctl defaults get
  queenctl defaults get -o jsonpath=.effective.retryLimit`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			defaults, err := a.client.QueueDefaults(cmd.Context())
			if err != nil {
				return err
			}
			if a.out.Format() != output.Table {
				return a.out.Object(defaults.Raw)
			}
			fields := []output.Column{{Header: "source", Path: "source"}}
			for _, name := range client.QueueOptionNames() {
				for _, path := range []string{"options." + name, "installation." + name} {
					if gjson.GetBytes(defaults.Raw, path).Exists() {
						fields = append(fields, output.Column{Header: name, Path: path})
						break
					}
				}
			}
			return a.out.Object(defaults.Raw, fields...)
		},
	}
}

func newDefaultsSet(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "set",
		Aliases: []string{"configure"},
		Short:   "Change the defaults of new queues",
		Long: `Change the defaults of new queues, with the flags of "queue configure". Options without
a flag keep their defaults, and --reset returns one to the installation's or the built-in
value. Only --encrypt=false ends encryption. Existing queues get them from
"defaults apply". A program that configures a queue and omits an option gives it
that default too, unless this would end a protection or change its retention.

--recommended gives a message up after 5 expired leases, and deletes one when it is a
week old and every group has completed it. Other flags take precedence over it.`,
		Example: `  queenctl defaults set --recommended
  queenctl defaults set --recommended --completed-retention 30d
  queenctl defaults set --lease-time 2m --reset max-deliveries`,
	}
	decodeOptions := addOptionFlags(cmd, optionFlags)
	recommended := cmd.Flags().Bool("recommended", false, "set the recommended delivery limit and retention")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var typed client.QueueOptions
		if err := decodeOptions(&typed); err != nil {
			return err
		}
		changes := []client.QueueOptions{typed}
		if *recommended {
			changes = []client.QueueOptions{client.RecommendedQueueOptions(), typed}
		} else if members, _ := typed.MarshalJSON(); len(gjson.ParseBytes(members).Map()) == 0 {
			return usagef("name the defaults to set, with --recommended or with flags such as --retry-delay 2s")
		}
		present, err := a.client.QueueDefaults(cmd.Context())
		if err != nil {
			return err
		}
		if present.Source != "tenant" { // the installation's apply anyway, and a copy would not follow their changes
			present.Options = client.QueueOptions{}
		}
		options, err := manifest.Overlay(present.Options, changes...)
		if err != nil {
			return err
		}
		stored, err := a.client.SetQueueDefaults(cmd.Context(), options)
		if err != nil {
			return err
		}
		a.warnAboutOptions(typed, stored.Effective, stored.Warnings)
		return a.out.Result(stored.Raw, "Set the defaults of new queues. 'queenctl defaults apply' gives them to existing ones.")
	}
	return cmd
}

func newDefaultsDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete",
		Short:   "Remove the tenant's defaults",
		Long:    "Remove the tenant's defaults, also encryptionEnabled, so that only the installation's apply.\nExisting queues do not change.",
		Example: "  queenctl defaults delete --yes",
	}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := confirm("remove the defaults of new queues"); err != nil {
			return err
		}
		left, err := a.client.DeleteQueueDefaults(cmd.Context())
		if err != nil {
			return err
		}
		if left.Source == "installation" {
			return a.out.Result(left.Raw, "New queues now get the defaults of the installation.")
		}
		return a.out.Result(left.Raw, "New queues now get the built-in defaults.")
	}
	return cmd
}

func newDefaultsApply(a *app) *cobra.Command {
	var filter client.QueueFilter
	cmd := &cobra.Command{
		Use:   "apply [QUEUE...]",
		Short: "Give existing queues the defaults",
		Long: `Give the named queues, or all, the options that the defaults set. They replace a queue's
own values of those options, except its labels, its retention if it has one, and what SQS
sets in an SQS queue.

A first retention also deletes the messages that are already stored, so the command shows the
changes and needs --yes. The exit code is 4 if there is no queue.`,
		Example: `  queenctl defaults apply --dry-run
  queenctl defaults apply orders emails --yes`,
	}
	addLabelFilters(cmd, &filter.Namespace, &filter.Task)
	confirm := addYes(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only show what would change")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		defaults, err := a.client.QueueDefaults(cmd.Context())
		if err != nil {
			return err
		}
		if len(gjson.GetBytes(defaults.Raw, "options").Map())+len(gjson.GetBytes(defaults.Raw, "installation").Map()) == 0 {
			return usagef("there are no defaults to apply; set some with 'queenctl defaults set --recommended'")
		}
		var steps []manifest.Step
		changed := 0
		err = a.eachQueue(cmd.Context(), names, filter, func(queue client.Queue) error {
			step, err := manifest.PlanAdoption(queue, defaults)
			if steps = append(steps, step); step.Result == manifest.Changed {
				changed++
			}
			return err
		})
		switch {
		case err != nil:
			return err
		case len(steps) == 0:
			return errNothing
		case changed > 0 && !*dryRun:
			err = confirm("change %s", output.Counted(changed, "queue"))
		}
		return a.runSteps(cmd.Context(), steps, *dryRun, err)
	}
	return cmd
}
