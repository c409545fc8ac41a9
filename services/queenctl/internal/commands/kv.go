package commands

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newKV(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "kv", Aliases: []string{"key", "keys"}, Short: "Read and write keys",
		Example: "  queenctl kv put carts customer-7 '{\"items\":2}' --ttl 1d\n  queenctl kv get carts customer-7",
	}
	cmd.AddCommand(newKVGet(a), newKVPut(a), newKVIncr(a), newKVDelete(a), newKVList(a), newKVNamespaces(a))
	return cmd
}

func (a *app) completeKeyNamespaces(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.completeNamesAt(cmd, "/api/v1/resources/kv/namespaces", nil, "namespaces.#.namespace", prefix)
}

func keyColumns() []output.Column {
	return []output.Column{
		{Header: "Key", Path: "key"},
		{Header: "Version", Path: "version"},
		{Header: "Expires", Path: "expiresAt", Format: output.Time},
		{Header: "Updated", Path: "updatedAt", Format: output.Time},
	}
}

func keyValueColumn(width int) output.Column {
	return output.Column{Header: "Value", Path: "value", Max: width, Format: func(v output.Value) string { return v.Raw }}
}

func newKVGet(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "get NAMESPACE KEY", Short: "Show a key",
		Long:    "Show a key. The exit code is 4 if there is none.",
		Example: "  queenctl kv get carts customer-7 -o jsonpath=.value",
		RunE: func(cmd *cobra.Command, args []string) error {
			key, err := a.client.GetKey(cmd.Context(), args[0], args[1])
			if err != nil {
				return nothingIfAbsent(err)
			}
			return a.out.Object(key.Raw, append(keyColumns(), keyValueColumn(0))...)
		},
	}
}

// nothingIfAbsent gives a key or timer that does not exist the exit code for an empty result. The
// broker reports those with status 200, so a 404 stays an error: it means a wrong server.
func nothingIfAbsent(err error) error {
	if _, response := errors.AsType[*client.Error](err); !response && errors.Is(err, client.ErrNotFound) {
		return errNothing
	}
	return err
}

// keyLifetime holds the flags of which a write needs one.
type keyLifetime struct {
	ttl     time.Duration
	forever bool
}

func addKeyLifetime(cmd *cobra.Command) *keyLifetime {
	l := &keyLifetime{}
	timeflag.DurationVar(cmd.Flags(), &l.ttl, "ttl", 0, "lifetime of the key, such as 90s or 7d")
	cmd.Flags().BoolVar(&l.forever, "forever", false, "keep the key until it is deleted")
	cmd.MarkFlagsOneRequired("ttl", "forever")
	cmd.MarkFlagsMutuallyExclusive("ttl", "forever")
	return l
}

// addExpect adds --expect. The returned function gives nil without the flag.
func addExpect(cmd *cobra.Command) func() *int64 {
	version := cmd.Flags().Int64("expect", 0, "write only if the key has this `version`; 0 means that there is no key")
	return func() *int64 {
		if !cmd.Flags().Changed("expect") {
			return nil
		}
		return version
	}
}

// printKeyWrite prints the result of a write, and fails if the write was not applied.
func (a *app) printKeyWrite(result client.KeyResult, format string, args ...any) error {
	if result.Applied {
		return a.out.Result(result.Raw, format, args...)
	}
	if !a.out.Tabular() {
		if err := a.out.Object(result.Raw); err != nil {
			return err
		}
	}
	reason, known := map[string]string{
		"exists": "it exists", "absent": "it does not exist", "version": "it has another version",
		"limit": "the result would be out of bounds", "type": "its value is not a number",
	}[result.Reason]
	if !known {
		reason = result.Reason
	}
	return usagef("the key was not changed: %s (version %d)", reason, result.Version)
}

func newKVPut(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "put NAMESPACE KEY [JSON]", Aliases: []string{"set"}, Short: "Write a key",
		Long: "Write a key. The exit code is 1 if --if-absent or --expect prevents the write.",
		Example: `  queenctl kv put carts customer-7 '{"items":2}' --ttl 1d
  queenctl kv put settings prices -f prices.json --forever --expect 17`,
	}
	value, lifetime, expect := a.addValue(cmd), addKeyLifetime(cmd), addExpect(cmd)
	ifAbsent := cmd.Flags().Bool("if-absent", false, "write only if the key does not exist")
	cmd.MarkFlagsMutuallyExclusive("if-absent", "expect")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		raw, err := value(args)
		if err != nil {
			return err
		}
		result, err := a.client.PutKey(cmd.Context(), client.KeyPut{
			Namespace: args[0], Key: args[1], Value: raw,
			TTL: lifetime.ttl, Forever: lifetime.forever, IfAbsent: *ifAbsent, Expect: expect(),
		})
		if err != nil {
			return err
		}
		return a.printKeyWrite(result, "wrote key %q, version %d", args[1], result.Version)
	}
	return cmd
}

// numberFlag is the value of a flag that takes a JSON number, which stays exact. It is nil until it is set.
type numberFlag struct{ value any }

func (n *numberFlag) Set(text string) error {
	if !json.Valid([]byte(text)) || gjson.Parse(text).Type != gjson.Number {
		return errors.New("a number such as 5, -1 or 0.25 is needed")
	}
	n.value = json.RawMessage(text)
	return nil
}

func (n *numberFlag) String() string {
	text, _ := n.value.(json.RawMessage)
	return string(text)
}

func (*numberFlag) Type() string { return "number" }

func newKVIncr(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "incr NAMESPACE KEY", Short: "Add to the number in a key",
		Long: "Add to the number in a key. A missing key counts as 0, and the lifetime applies only to such a key.\n" +
			"The exit code is 1 if the result would be out of bounds.",
		Example: "  queenctl kv incr counters orders --forever\n  queenctl kv incr stock item-3 --by -2 --min 0 --forever",
	}
	var by, least, most numberFlag
	cmd.Flags().Var(&by, "by", "what to add (default 1)")
	cmd.Flags().Var(&least, "min", "lowest allowed result")
	cmd.Flags().Var(&most, "max", "highest allowed result")
	lifetime := addKeyLifetime(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		result, err := a.client.IncrKey(cmd.Context(), client.KeyIncr{
			Namespace: args[0], Key: args[1], Delta: by.value, Min: least.value, Max: most.value,
			TTL: lifetime.ttl, Forever: lifetime.forever,
		})
		if err != nil {
			return err
		}
		return a.printKeyWrite(result, "key %q is now %s", args[1], string(result.Value))
	}
	return cmd
}

func newKVDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete NAMESPACE KEY", Short: "Delete a key",
		Long:    "Delete a key. The exit code is 4 if there is none, and 1 if --expect prevents the deletion.",
		Example: "  queenctl kv delete carts customer-7 --yes",
	}
	confirm, expect := addYes(cmd), addExpect(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm("delete key %q in namespace %q", args[1], args[0]); err != nil {
			return err
		}
		result, err := a.client.DeleteKey(cmd.Context(), client.KeyDelete{Namespace: args[0], Key: args[1], Expect: expect()})
		if err != nil {
			return err
		}
		if !result.Applied && expect() == nil {
			return errNothing
		}
		return a.printKeyWrite(result, "deleted key %q", args[1])
	}
	return cmd
}

func newKVList(a *app) *cobra.Command {
	const valueWidth = 60
	var filter client.KeyFilter
	cmd := &cobra.Command{
		Use: "list NAMESPACE", Short: "List the keys of a namespace",
		Example: "  queenctl kv list carts --prefix customer-",
		RunE: func(cmd *cobra.Command, args []string) error {
			columns := keyColumns()
			if filter.IncludeExpired {
				columns = append(columns, output.Column{Header: "Expired", Path: "expired"})
			}
			if !filter.KeysOnly {
				columns = append(columns, keyValueColumn(valueWidth))
			}
			return printList(a, a.client.Keys(cmd.Context(), args[0], filter), listWindow{}, columns...)
		},
	}
	cmd.Flags().StringVar(&filter.Prefix, "prefix", "", "only keys that start with this `text`")
	cmd.Flags().BoolVar(&filter.KeysOnly, "keys-only", false, "leave the values out")
	cmd.Flags().BoolVar(&filter.IncludeExpired, "include-expired", false, "also list expired keys that are not deleted yet")
	return cmd
}

func newKVNamespaces(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "namespaces", Short: "List the namespaces that have keys", Example: "  queenctl kv namespaces",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return printList(a, a.client.KeyNamespaces(cmd.Context()), listWindow{},
				output.Column{Header: "Namespace", Path: "namespace"}, output.Column{Header: "Keys", Path: "keys"})
		},
	}
}
