package command

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/internal/cli"
	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/store"
)

const tokenUsage = `usage: broker token --role ROLE [--subject NAME] [--tenant UUID] [--queue NAME] [--ttl 24h]

Prints a token that is signed with JWT_SECRET. Run it with the brokers' JWT_* variables.

  --role ROLE     admin, read-write, read-only or write-only; may be repeated
  --subject NAME  stored as producerSub with the messages, and logged for admin calls
  --tenant UUID   needs JWT_TENANT_CLAIM; the default tenant if omitted.
                  With JWT_TENANT_FROM_NAME, give the tenant's name instead
  --queue NAME    limits the token to this queue, or to a prefix such as 'billing.*';
                  may be repeated, or list several with commas
  --ttl 24h       how long the token is valid, such as 15m, 12h or 90d
`

const (
	day = 24 * time.Hour

	maxTokenDays = 3650
)

// token runs `broker token`.
func token(args []string, stdout, stderr io.Writer) int {
	if cli.HelpOrVersion(args, tokenUsage, stdout) {
		return exitOK
	}
	var cfg auth.Config
	if err := config.Load(&cfg); err != nil {
		fmt.Fprintln(stderr, "broker token: "+err.Error())
		return exitFailed
	}
	grant, err := parseGrant(args, cfg)
	if err != nil {
		fmt.Fprintf(stderr, "broker token: %v\n\n%s", err, tokenUsage)
		return exitUsage
	}
	signed, err := cfg.Sign(grant, time.Now())
	if err != nil {
		fmt.Fprintln(stderr, "broker token: "+err.Error())
		return exitFailed
	}
	fmt.Fprintln(stdout, signed)
	return exitOK
}

func parseGrant(args []string, cfg auth.Config) (auth.Grant, error) {
	g := auth.Grant{Tenant: store.DefaultTenant(), Lifetime: day}
	flags := flag.NewFlagSet("token", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&g.Subject, "subject", "", "")
	flags.Func("role", "", func(list string) error {
		for name := range strings.SplitSeq(list, ",") {
			role, err := cfg.ParseRole(strings.TrimSpace(name))
			if err != nil {
				return err
			}
			g.Roles |= role
		}
		return nil
	})
	flags.Func("tenant", "", func(text string) error {
		if cfg.TenantFromName {
			if g.TenantName = text; strings.TrimSpace(text) == "" {
				return errors.New("a name is required")
			}
			return nil
		}
		var ok bool
		if g.Tenant, ok = auth.ParseTenant(text); !ok {
			return errors.New("a UUID is required")
		}
		if cfg.TenantClaim == "" {
			return errors.New("JWT_TENANT_CLAIM must name the claim for the tenant")
		}
		return nil
	})
	flags.Func("queue", "", func(list string) error {
		for name := range strings.SplitSeq(list, ",") {
			g.Queues = append(g.Queues, strings.TrimSpace(name))
		}
		_, err := entry.ParseQueueList(g.Queues)
		return err
	})
	flags.Func("ttl", "", func(text string) (err error) {
		g.Lifetime, err = parseLifetime(text)
		return err
	})
	switch err := flags.Parse(args); {
	case err != nil:
		return g, err
	case flags.NArg() > 0:
		return g, fmt.Errorf("unknown arguments %q", flags.Args())
	case g.Roles == 0:
		return g, errors.New("--role is required")
	}
	return g, nil
}

// parseLifetime reads a Go duration or a number of days.
func parseLifetime(text string) (time.Duration, error) {
	lifetime, err := time.ParseDuration(text)
	if digits, ok := strings.CutSuffix(text, "d"); ok {
		var days uint64
		days, err = strconv.ParseUint(digits, 10, 16) // 16 bits of days fit a Duration
		lifetime = time.Duration(days) * day
	}
	if err != nil || lifetime < time.Second || lifetime > maxTokenDays*day {
		return 0, fmt.Errorf("a time between 1s and %dd is allowed, such as 15m, 12h or 90d", maxTokenDays)
	}
	return lifetime, nil
}

// getenvWithToken returns the environment of `broker check`. If that has the brokers' secret but no
// QUEEN_TOKEN, the check gets an admin token of its own.
func getenvWithToken(stderr io.Writer) func(string) string {
	const variable = "QUEEN_TOKEN"
	if os.Getenv(variable) != "" || os.Getenv("JWT_SECRET") == "" {
		return os.Getenv
	}
	var cfg auth.Config
	var signed string
	err := config.Load(&cfg)
	if err == nil {
		signed, err = cfg.Sign(auth.Grant{Roles: entry.Admin, Subject: "queen-check", Tenant: store.DefaultTenant(), Lifetime: time.Hour}, time.Now())
	}
	if err != nil {
		fmt.Fprintln(stderr, "broker check: warning: cannot sign a token: "+err.Error())
	}
	return func(name string) string {
		if name == variable {
			return signed
		}
		return os.Getenv(name)
	}
}
