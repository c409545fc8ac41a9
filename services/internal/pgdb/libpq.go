package pgdb

import (
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"
)

// neutral holds defaults for parameters that a URL omits. Without them, the parser would look for
// passwords and certificates in the home directory.
var neutral = map[string]string{
	paramRoots: "", paramPassfile: "", paramCert: "", paramKey: "",
	"connect_timeout": strconv.Itoa(int(connectTimeout.Seconds())),
}

// neutralBeside returns the neutral value of each parameter that is not given.
func neutralBeside(given map[string]string) map[string]string {
	missing := maps.Clone(neutral)
	maps.DeleteFunc(missing, func(name, _ string) bool { return given[name] != "" })
	return missing
}

// environmentMu protects libpq's environment variables while they are unset, so that one call does
// not restore them while another is parsing.
var environmentMu sync.Mutex

// parseAlone calls the parser of pgx with libpq's variables unset. It always reads the
// environment and fails on invalid values there, and a connection string cannot override PGSERVICE.
func parseAlone(text string) (*pgxpool.Config, error) {
	environmentMu.Lock()
	defer environmentMu.Unlock()
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "PG") && !strings.HasPrefix(name, "PG_") {
			// Neither call can fail for an entry that came from the environment.
			_ = os.Unsetenv(name)
			defer func() { _ = os.Setenv(name, value) }()
		}
	}
	return pgxpool.ParseConfig(text)
}
