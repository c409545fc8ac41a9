package pgdb

import (
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"
)

// neutral holds the value of each parameter that a URL does not name. Without it the
// parser would look for passwords and certificates in the home folder.
var neutral = map[string]string{
	paramRoots: "", "passfile": "", "sslcert": "", "sslkey": "",
	"connect_timeout": strconv.Itoa(int(connectTimeout.Seconds())),
}

// withNeutral adds to settings the neutral value of each parameter that is not given,
// and returns them as the query of a URL.
func withNeutral(settings url.Values, given map[string]string) string {
	for name, value := range neutral {
		if _, ok := given[name]; !ok {
			settings.Set(name, value)
		}
	}
	return settings.Encode()
}

// blankPoolConfig returns pgx's defaults, for the caller to fill in: pgx accepts only a
// configuration that its parser has made.
func blankPoolConfig() (*pgxpool.Config, error) {
	return parseAlone(pgxpool.ParseConfig, "postgres://localhost?"+withNeutral(url.Values{paramMode: {modeDisable}}, nil))
}

// environmentMu is held while libpq's variables are hidden, so that no parser sees
// them come back.
var environmentMu sync.Mutex

// parseAlone calls one of pgx's parsers with libpq's variables hidden. The parsers always
// read the environment and fail on what they find there, and no connection string can
// overrule PGSERVICE.
func parseAlone[T any](parse func(string) (T, error), text string) (T, error) {
	environmentMu.Lock()
	defer environmentMu.Unlock()
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "PG") && !strings.HasPrefix(name, "PG_") {
			// Neither call can fail for an entry that the environment has held.
			_ = os.Unsetenv(name)
			defer func() { _ = os.Setenv(name, value) }()
		}
	}
	return parse(text)
}
