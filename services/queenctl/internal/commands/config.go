package commands

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/services/queenctl/internal/config"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newConfig(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Manage the contexts in the configuration file",
		Long: `Manage the contexts in the configuration file, which is ~/.queen/config.yaml by default.

A context holds the server, the token, the tenant and the certificates of one installation.
Each setting comes from its flag, else from its variable, else from the context.
With another server than its own, the context is not used.`,
		Example: `  queenctl config set-context prod --server https://queen.example.com --token-ref env
  queenctl config use-context prod`,
	}
	cmd.AddCommand(newConfigView(a), newGetContexts(a), newCurrentContext(a), newSetContext(a),
		newContextChange(a, "use-context", "Make a context the current one", "The current context is %q.",
			func(file *config.File, name string) { file.CurrentContext = name }),
		newContextChange(a, "delete-context", "Delete a context and its stored token", "Deleted context %q.", (*config.File).Delete))
	return cmd
}

// withConfig makes an offline command of a function that works on the configuration file.
func (a *app) withConfig(cmd *cobra.Command, run func(file *config.File, args []string) error) *cobra.Command {
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		file, err := a.loadConfig()
		if err != nil {
			return err
		}
		return run(file, args)
	}
	return offline(cmd)
}

func newConfigView(a *app) *cobra.Command {
	return a.withConfig(&cobra.Command{
		Use:     "view",
		Short:   "Print the configuration, without its tokens",
		Example: `  queenctl config view -o yaml`,
	}, func(file *config.File, _ []string) error { return a.out.Object(file.Redacted()) })
}

func newGetContexts(a *app) *cobra.Command {
	return a.withConfig(&cobra.Command{
		Use:     "get-contexts",
		Short:   "List the contexts",
		Example: `  queenctl config get-contexts`,
	}, func(file *config.File, _ []string) error {
		type row struct {
			config.Context
			Current bool `json:"current"`
		}
		rows := []row{}
		for _, c := range file.Redacted().Contexts {
			rows = append(rows, row{c, c.Name == a.contextName(file)})
		}
		return a.out.Rows(rows, "",
			output.Column{Header: "NAME", Path: "name"},
			output.Column{Header: "CURRENT", Path: "current"},
			output.Column{Header: "SERVER", Path: "server"},
			output.Column{Header: "TOKEN", Path: "token-ref"},
			output.Column{Header: "TENANT", Path: "tenant", Wide: true},
			output.Column{Header: "INSECURE", Path: "insecure", Wide: true},
			output.Column{Header: "CA", Path: "ca-cert", Wide: true},
			output.Column{Header: "CERTIFICATE", Path: "client-cert", Wide: true},
		)
	})
}

func newCurrentContext(a *app) *cobra.Command {
	return a.withConfig(&cobra.Command{
		Use:     "current-context",
		Short:   "Print the name of the context in use",
		Example: `  queenctl config current-context`,
	}, func(file *config.File, _ []string) error {
		current, err := a.currentContext(file)
		switch {
		case err != nil:
			return err
		case a.out.Structured():
			return a.out.Object(current.Name)
		}
		return a.out.Printf("%s\n", output.Escape(current.Name))
	})
}

// currentContext returns the stored context in use, or an error if there is none.
func (a *app) currentContext(file *config.File) (config.Context, error) {
	name := a.contextName(file)
	if name == "" {
		return config.Context{}, usagef("no context is in use; create one with 'queenctl config set-context', or choose one with 'queenctl config use-context'")
	}
	current, err := file.Find(name)
	return current, withExit(exitUsage, err)
}

func newSetContext(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set-context NAME",
		Short: "Create a context, or change the given settings of one",
		Long: `Create a context, or change the given settings of one. The first context becomes the current one.

It stores --server, --token, --tenant, --insecure, --ca-cert, --client-cert, --client-key and
--server-name. An empty value removes a token, a tenant or a certificate. A token goes to the keychain
of the operating system or, if there is none, into the configuration file, which only you can read.`,
		Example: `  queenctl config set-context prod --server https://queen.example.com --token "$TOKEN"
  queenctl config set-context ci --server https://a:6632,https://b:6632 --ca-cert ca.crt --token-ref file:///run/token`,
		ValidArgsFunction: completeArgs(a.completeContexts),
	}
	tokenRef := cmd.Flags().String("token-ref", "", "where the token is: env (QUEEN_TOKEN), file:///path, literal:TOKEN or keychain://ID")
	noKeychain := addNoKeychain(cmd)
	return a.withConfig(cmd, func(file *config.File, args []string) error {
		changed := cmd.Flags().Changed
		switch {
		case strings.TrimSpace(args[0]) == "":
			return usagef("the name of the context is empty")
		case changed("token") && changed("token-ref"):
			return usagef("--token and --token-ref exclude each other")
		}
		stored := file.FindOrNew(args[0])
		c := a.flags.connection.override(stored).With(config.Context{TokenRef: *tokenRef})
		if stored.TokenRef != "" && stored.Server != "" && !stored.Covers(c) && !changed("token") && !changed("token-ref") {
			return usagef("the token of context %q is for %s; give one for the new server with --token or --token-ref, or remove it with --token ''", c.Name, stored.Server)
		}
		for name, setting := range map[string]*string{
			"token": &c.TokenRef, "token-ref": &c.TokenRef, "tenant": &c.Tenant, "server-name": &c.ServerName,
			"ca-cert": &c.CACert, "client-cert": &c.ClientCert, "client-key": &c.ClientKey,
		} {
			if changed(name) && cmd.Flags().Lookup(name).Value.String() == "" {
				*setting = ""
			}
		}
		if err := c.Check(); err != nil {
			return withExit(exitUsage, err)
		}
		if token := config.CleanToken(a.flags.connection.token); token != "" {
			c.TokenRef = a.storeToken(c.Name, token, *noKeychain)
		}
		if err := a.saveContext(file, c); err != nil {
			return err
		}
		return a.out.Result(map[string]string{"context": c.Name}, "Saved context %q in %s.", c.Name, file.Path())
	})
}

func addNoKeychain(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("no-keychain", false, "store the token in the configuration file instead of the keychain")
}

// storeToken puts a token into the keychain if it can, and returns the token-ref.
func (a *app) storeToken(context, token string, noKeychain bool) string {
	if !noKeychain {
		ref, err := config.StoreInKeychain(context, token)
		if err == nil {
			return ref
		}
		a.out.Warnf("the token goes into the configuration file, as with --no-keychain: %v", err)
	}
	return config.Literal(token)
}

// saveContext writes a context, and removes its previous token from the keychain.
func (a *app) saveContext(file *config.File, c config.Context) error {
	// Later commands run in other folders.
	for _, path := range []*string{&c.CACert, &c.ClientCert, &c.ClientKey} {
		if absolute, err := filepath.Abs(*path); *path != "" && err == nil {
			*path = absolute
		}
	}
	previous := file.FindOrNew(c.Name)
	file.Put(c)
	return a.saveConfig(file, previous.TokenRef)
}

// saveConfig writes the file, and then removes a token that it no longer refers to.
func (a *app) saveConfig(file *config.File, previousTokenRef string) error {
	if err := file.Save(); err != nil {
		return withExit(exitUsage, err)
	}
	if err := file.ForgetToken(previousTokenRef); err != nil {
		a.out.Warnf("%v", err)
	}
	return nil
}

// newContextChange returns a command that changes the file for a stored context. done has a %q for its name.
func newContextChange(a *app, verb, short, done string, change func(file *config.File, name string)) *cobra.Command {
	return a.withConfig(&cobra.Command{
		Use:               verb + " NAME",
		Short:             short,
		Example:           "  queenctl config " + verb + " staging",
		ValidArgsFunction: completeArgs(a.completeContexts),
	}, func(file *config.File, args []string) error {
		c, err := file.Find(args[0])
		if err != nil {
			return withExit(exitUsage, err)
		}
		change(file, c.Name)
		if err := a.saveConfig(file, c.TokenRef); err != nil {
			return err
		}
		return a.out.Result(map[string]string{"context": c.Name}, done, c.Name)
	})
}

func (a *app) completeContexts(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	var names []string
	if file, err := a.loadConfig(); err == nil {
		for _, c := range file.Contexts {
			names = append(names, output.Escape(c.Name))
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
