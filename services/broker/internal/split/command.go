package split

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/internal/cli"
	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/pgdb"
)

const usage = `usage: broker split [OPTIONS] --from URL --to URL --tenant ID[,ID]
       broker split --abandon --from URL [--to URL] [--force]

Moves tenants to a new cell. It suspends them, promotes a physical standby of the cell's database,
and makes it a cell in which only they are active. It deletes none of their data. After an
interruption, repeat the command. See https://github.com/queenmq/queen/blob/main/docs/cells.md

  --from URL               the cell's primary, in the form of PG_URL; or set QUEEN_SPLIT_FROM
  --to URL                 the standby; or set QUEEN_SPLIT_TO. A URL may have ?passfile=PATH
  --tenant ID[,ID]         the tenants that move; may be repeated
  --tenants-file PATH      the same from a file, one on each line; # starts a comment
  --applications-move      confirm that the applications that call queen.send for these tenants
                           move to the new database, with their tables
  --dry-run                check everything and change nothing
  --wait-for-promotion     leave the promotion to someone else, such as CloudNativePG
  --max-lag 5s             how long the standby may need to catch up during the checks
  --timeout 30s            the limit of each wait for spools, transactions, replay or a server
  --promotion-timeout 10m  the limit of the wait for the promotion
  --abandon                end an unfinished split, and resume its tenants in the old cell
  --force                  with --abandon: confirm that --from is the only database of the two
                           that will ever be a primary again

Exit codes: 0 done, 1 failed, 2 wrong arguments, 3 failed, and the tenants stay suspended until
the split is repeated or abandoned.
`

// Exit codes.
const (
	exitOK         = 0
	exitFailed     = 1
	exitUsage      = 2
	exitUnfinished = 3
)

// Command runs `broker split` and returns the exit code.
func Command(args []string, stdout, stderr io.Writer) int {
	if cli.HelpOrVersion(args, usage, stdout) {
		return exitOK
	}
	opts, err := parseOptions(args)
	if err != nil {
		fmt.Fprintf(stderr, "broker split: %s\nSee broker split --help.\n", withoutCredentials(err.Error()))
		return exitUsage
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once

	r := &run{options: opts, out: stdout}
	if err = r.execute(ctx); err == nil {
		return exitOK
	}
	fmt.Fprintf(stderr, "broker split: %v\n%s\n", err, r.outcome())
	if r.split.Unfinished() {
		return exitUnfinished
	}
	return exitFailed
}

const (
	defaultMaxLag           = 5 * time.Second
	defaultTimeout          = 30 * time.Second
	defaultPromotionTimeout = 10 * time.Minute
)

// options are the parsed arguments.
type options struct {
	fromURL, toURL string
	tenants        []uuid.UUID // ascending

	dryRun, abandon, force, applicationsMove, waitForPromotion bool
	maxLag, timeout, promotionTimeout                          time.Duration
}

func parseOptions(args []string) (o options, err error) {
	flags := flag.NewFlagSet("split", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&o.fromURL, "from", os.Getenv("QUEEN_SPLIT_FROM"), "")
	flags.StringVar(&o.toURL, "to", os.Getenv("QUEEN_SPLIT_TO"), "")
	flags.Func("tenant", "", o.addTenants)
	flags.Func("tenants-file", "", o.readTenants)
	flags.BoolVar(&o.dryRun, "dry-run", false, "")
	flags.BoolVar(&o.abandon, "abandon", false, "")
	flags.BoolVar(&o.force, "force", false, "")
	flags.BoolVar(&o.applicationsMove, "applications-move", false, "")
	flags.BoolVar(&o.waitForPromotion, "wait-for-promotion", false, "")
	duration := func(name string, value *time.Duration, initial time.Duration) {
		*value = initial
		flags.Func(name, "", func(text string) (err error) {
			if *value, err = time.ParseDuration(text); err != nil || *value <= 0 {
				return errors.New("a positive duration such as 30s or 5m is required")
			}
			return nil
		})
	}
	duration("max-lag", &o.maxLag, defaultMaxLag)
	duration("timeout", &o.timeout, defaultTimeout)
	duration("promotion-timeout", &o.promotionTimeout, defaultPromotionTimeout)
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if flags.NArg() > 0 {
		return o, fmt.Errorf("every value needs its option, and tenants are separated by commas: unexpected argument %q", flags.Arg(0))
	}
	return o, o.validate()
}

func (o *options) validate() error {
	switch {
	case o.fromURL == "":
		return errors.New("--from or QUEEN_SPLIT_FROM is required")
	case o.toURL == "" && !o.abandon:
		return errors.New("--to or QUEEN_SPLIT_TO is required")
	case len(o.tenants) == 0 && !o.abandon:
		return errors.New("at least one tenant is required, with --tenant or --tenants-file")
	case o.force && !o.abandon:
		return errors.New("--force is allowed only with --abandon")
	case strings.Contains(poolConfig(o.toURL).Host, ","):
		return errors.New("--to must name one host: the standby that is promoted")
	}
	return cmp.Or(validateURL("--from", o.fromURL), validateURL("--to", o.toURL))
}

func validateURL(option, url string) error {
	err := poolConfig(url).Validate()
	if url == "" || err == nil {
		return nil
	}
	if invalid, ok := errors.AsType[*config.ValueError](err); ok {
		return fmt.Errorf("%s: %s is allowed", option, invalid.Allowed)
	}
	return fmt.Errorf("%s: %w", option, err)
}

// poolConfig returns the settings for one server. The PG_* variables have no effect on them, but PGSSLMODE and the like do.
func poolConfig(url string) pgdb.Config {
	cfg := pgdb.Config{URL: config.Secret(url), PoolSize: 2, StatementTimeout: int(pgdb.MaxStatementTimeout.Milliseconds()), ApplicationName: "queen-split"}
	_ = config.Load(&cfg.Libpq) // any text loads, and Validate checks it
	cfg.Resolve()
	return cfg
}

func (o *options) addTenants(list string) error {
	for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		tenant, ok := auth.ParseTenant(text)
		if !ok {
			return errors.New("a tenant's id is a UUID with hyphens, other than the nil and the reserved one")
		}
		at, repeated := slices.BinarySearchFunc(o.tenants, tenant, func(a, b uuid.UUID) int { return slices.Compare(a[:], b[:]) })
		if !repeated {
			o.tenants = slices.Insert(o.tenants, at, tenant)
		}
	}
	return nil
}

func (o *options) readTenants(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for i, line := range strings.Split(strings.TrimPrefix(string(content), "\uFEFF"), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if err := o.addTenants(line); err != nil {
			return fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return nil
}

var credentials = regexp.MustCompile(`(://|password=)[^\s:]*(:[^\s]+)?`)

// withoutCredentials hides a URL that an error quotes because it was given in the wrong place.
func withoutCredentials(text string) string {
	return credentials.ReplaceAllStringFunc(text, func(match string) string {
		if !strings.ContainsAny(match, "@=") || strings.HasPrefix(match, "://user:password@") { // an example
			return match
		}
		return "<hidden>"
	})
}
