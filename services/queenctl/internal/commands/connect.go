package commands

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/config"
)

// connectionFlags holds the global flags that say how to reach the broker.
type connectionFlags struct {
	set                    *pflag.FlagSet
	given                  config.Context
	token, context, config string
	trace                  bool
}

func (c *connectionFlags) add(f *pflag.FlagSet) {
	c.set = f
	f.StringVar(&c.given.Server, "server", "", "`URL` of the broker, or several separated by commas (QUEEN_SERVER)")
	f.StringVar(&c.token, "token", "", "bearer token (QUEEN_TOKEN)")
	f.StringVar(&c.given.Tenant, "tenant", "", "`UUID` of the tenant, for a broker that takes it from a header (QUEEN_TENANT)")
	f.StringVar(&c.context, "context", "", "`name` of the context to use instead of the current one (QUEEN_CONTEXT)")
	f.StringVar(&c.config, "config", "", "configuration `file` instead of ~/.queen/config.yaml (QUEEN_CONFIG)")
	f.BoolVar(&c.given.Insecure, "insecure", false, "do not verify the broker's certificate")
	f.StringVar(&c.given.CACert, "ca-cert", "", "PEM `file` of the CAs to trust (QUEEN_CA_CERT)")
	f.StringVar(&c.given.ClientCert, "client-cert", "", "PEM `file` of the certificate to present (QUEEN_CLIENT_CERT)")
	f.StringVar(&c.given.ClientKey, "client-key", "", "PEM `file` of that certificate's key (QUEEN_CLIENT_KEY)")
	f.StringVar(&c.given.ServerName, "server-name", "", "`name` to expect in the broker's certificate (QUEEN_SERVER_NAME)")
	f.BoolVar(&c.trace, "trace", false, "print the API calls on standard error, without the token")
}

// override returns a context with the settings of the flags.
func (c *connectionFlags) override(stored config.Context) config.Context {
	changed := stored.With(c.given).With(config.Context{TokenRef: config.Literal(config.CleanToken(c.token))})
	if c.set.Changed("insecure") {
		changed.Insecure = c.given.Insecure
	}
	return changed
}

// rejectEmpty guards against an unset shell variable, as in --context "$NAME", which would send the
// command to another installation.
func (c *connectionFlags) rejectEmpty(names ...string) error {
	for _, name := range names {
		if flag := c.set.Lookup(name); flag.Changed && flag.Value.String() == "" {
			return usagef("--%s is empty; give it a value or omit it", name)
		}
	}
	return nil
}

// rejectEmptyTenant also covers the variable, because the context's tenant, which may be the operators', would
// take its place.
func (c *connectionFlags) rejectEmptyTenant() error {
	name, value, given := "--tenant", c.given.Tenant, c.set.Changed("tenant")
	if !given {
		name = "QUEEN_TENANT"
		value, given = os.LookupEnv(name)
	}
	if given && value == "" {
		return usagef("%s is empty; %s", name, config.AllowedTenants)
	}
	return nil
}

func (a *app) loadConfig() (*config.File, error) {
	file, err := config.Load(cmp.Or(a.flags.connection.config, os.Getenv("QUEEN_CONFIG")))
	return file, withExit(exitUsage, err)
}

// contextName returns the name of the context in use, or "" if there is none.
func (a *app) contextName(file *config.File) string {
	return cmp.Or(a.flags.connection.context, os.Getenv("QUEEN_CONTEXT"), file.CurrentContext)
}

// settings returns what is in effect: a flag, else a variable, else the value of the context if the server is its own.
func (a *app) settings(stored config.Context) config.Context {
	flags, variables := &a.flags.connection, config.FromEnvironment()
	if flags.context != "" && flags.given.Server == "" && stored.Server != "" && cmp.Or(variables.Server, stored.Server) != stored.Server {
		a.out.Warnf("QUEEN_SERVER overrides the server of context %q", stored.Name)
	}
	inEffect := flags.override(stored.With(variables))
	if stored.Covers(inEffect) {
		return inEffect
	}
	// A context's settings are meant for its own servers. One without a server still has the certificates for any.
	usable := config.Context{Name: stored.Name, Server: stored.Server}
	if stored.Server == "" {
		usable = stored
		usable.TokenRef, usable.Tenant, usable.Insecure = "", "", false
	}
	inEffect = flags.override(usable.With(variables))
	if stored.TokenRef != "" && inEffect.TokenRef == "" {
		a.out.Warnf("the token of context %q is not sent to %s, which is not its server; use that server's context, or give --token",
			stored.Name, strings.Join(inEffect.URLs(), ","))
	}
	return inEffect
}

// clientConfig returns the settings of the client, for a command that needs to change them.
func (a *app) clientConfig() (client.Config, error) {
	// An unset shell variable must not leave the command with the context's token, or without verification.
	if err := a.flags.connection.rejectEmpty("token", "ca-cert"); err != nil {
		return client.Config{}, err
	}
	file, err := a.loadConfig()
	if err != nil {
		return client.Config{}, err
	}
	var stored config.Context
	if name := a.contextName(file); name != "" {
		if stored, err = file.Find(name); err != nil {
			return client.Config{}, withExit(exitUsage, err)
		}
	}
	return a.clientConfigOf(a.settings(stored))
}

func (a *app) clientConfigOf(settings config.Context) (client.Config, error) {
	if err := a.flags.connection.rejectEmptyTenant(); err != nil {
		return client.Config{}, err
	}
	c, err := settings.ClientConfig()
	if errors.Is(err, client.ErrToken) {
		return c, err
	}
	c.Logger = slog.New(warningHandler{a})
	if a.flags.connection.trace {
		c.HTTPClient, c.TLS = tracingClient(a.out, c.TLS), nil
	}
	return c, withExit(exitUsage, err)
}

func (a *app) connect() error {
	c, err := a.clientConfig()
	if err != nil {
		return err
	}
	a.client, err = client.New(c)
	return withExit(exitUsage, err)
}

// warningHandler prints the warnings of the SDK's log as sentences. Of its retries, it prints only those
// for a suspension, which take seconds.
type warningHandler struct{ app *app }

func (warningHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h warningHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h warningHandler) WithGroup(string) slog.Handler { return h }

func (h warningHandler) Handle(_ context.Context, record slog.Record) error {
	if record.Level < slog.LevelWarn {
		for attr := range record.Attrs {
			if e, ok := attr.Value.Any().(*client.Error); ok && (errors.Is(e, client.ErrTenantSuspended) || e.Code == "tenant_writers_open") {
				h.app.warnIfAny(e.Message + "; trying again")
			}
		}
		return nil
	}
	text := strings.TrimPrefix(record.Message, "queen: ")
	for attr := range record.Attrs {
		switch attr.Key {
		case "warning":
			text = attr.Value.String()
		case "error":
			text += ": " + attr.Value.String()
		}
	}
	h.app.warnIfAny(text)
	return nil
}
