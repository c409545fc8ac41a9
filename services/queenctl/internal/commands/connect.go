package commands

import (
	"cmp"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/queenmq/queen/pkg/client"
)

// connectionFlags holds the global flags that say how to reach the broker.
type connectionFlags struct {
	server, token string
}

func (c *connectionFlags) add(f *pflag.FlagSet) {
	f.StringVar(&c.server, "server", "", "`URL` of the broker, or several separated by commas (also QUEEN_SERVER)")
	f.StringVar(&c.token, "token", "", "bearer token (also QUEEN_TOKEN)")
}

// clientConfig returns the settings of the client, for a command that needs to change them.
func (a *app) clientConfig() (client.Config, error) {
	f := a.flags.connection
	return client.Config{
		URLs:  strings.Split(cmp.Or(f.server, os.Getenv("QUEEN_SERVER"), client.DefaultURL), ","),
		Token: client.StaticToken(cmp.Or(f.token, os.Getenv("QUEEN_TOKEN"))),
	}, nil
}

func (a *app) connect() error {
	config, err := a.clientConfig()
	if err == nil {
		a.client, err = client.New(config)
	}
	return withExit(exitUsage, err)
}
