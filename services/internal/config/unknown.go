package config

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/queenmq/queen/services/internal/logging"

	"github.com/hbollon/go-edlib"
)

// maxTypoDistance is the largest edit distance at which a name counts as a misspelling of ours.
const maxTypoDistance = 2

var (
	// ownName matches the names that no other program uses.
	ownName = regexp.MustCompile(`^(QUEEN_|POP_WAIT_|FILE_BUFFER_)`)
	// databaseName matches the start of the names that libpq, images and frameworks use for a database's settings.
	databaseName = regexp.MustCompile(`(?i)^(POSTGRES(QL)?_?|DATABASE_|DB_|PG_?)`)
	// unrelatedName matches the variables of the test suites, and those that describe an installation of PostgreSQL.
	unrelatedName = regexp.MustCompile(`^(QUEEN_TEST_.*|PGDATA|PG_MAJOR|PG_VERSION)$`)
	serviceLink   = regexp.MustCompile(`_SERVICE_(HOST|PORT(_[A-Z0-9_]+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?$`)
)

// knownVariables maps every name that the specs read to its field.
func knownVariables(specs []any) map[string]field {
	known := map[string]field{}
	for _, f := range allFields(specs) {
		known[f.name] = f
		for _, a := range f.aliases {
			known[a] = f
		}
	}
	return known
}

// unread returns the unknown variables of environ, except for Kubernetes service links.
func unread(environ []string, known map[string]field) map[string]string {
	values := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if _, read := known[name]; !read && !isServiceLink(name, value) {
			values[name] = value
		}
	}
	return values
}

// WarnUnknown warns about likely mistakes in environ: QUEEN_* variables that no spec reads, other
// programs' settings for a database (DATABASE_URL, PGHOST), secrets that end in a line break, and numbers
// beyond a floor or a ceiling. It logs no other value.
func WarnUnknown(ctx context.Context, log *slog.Logger, environ []string, specs ...any) {
	known := knownVariables(specs)
	values := unread(environ, known)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		meantForUs := ownName.MatchString(name) || databaseName.MatchString(name) && TrimCR(values[name]) != ""
		if !meantForUs || unrelatedName.MatchString(name) {
			continue
		}
		attrs := []slog.Attr{slog.String(logging.KeyVariable, name)}
		if hint := suggest(name, known); hint != "" {
			attrs = append(attrs, slog.String(logging.KeyDidYouMean, hint))
		}
		log.LogAttrs(ctx, slog.LevelWarn, "environment variable is not read", attrs...)
	}
	for _, f := range allFields(specs) {
		f.warnLineBreak(ctx, log)
		f.warnAdjusted(ctx, log)
	}
}

// suggest returns the known variable that an unread one may stand for, or "".
func suggest(name string, known map[string]field) string {
	ours := databaseName.ReplaceAllString(name, "PG_")
	if hint := cmp.Or(nearest(ours, known, 1), nearest(name, known, maxTypoDistance)); hint != "" {
		return hint
	}
	// Other programs shorten the name of a setting, as in DB_PASS.
	longer := maps.Clone(known)
	maps.DeleteFunc(longer, func(candidate string, _ field) bool {
		return !strings.HasPrefix(candidate, "PG_") || !strings.Contains(candidate, strings.TrimPrefix(ours, "PG_"))
	})
	return nearest(ours, longer, math.MaxInt8)
}

// isServiceLink recognises the variables that Kubernetes injects for each Service in the namespace,
// such as QUEEN_PORT_6632_TCP for a Service named queen. They are generated, so they cannot be
// typos.
func isServiceLink(name, value string) bool {
	return serviceLink.MatchString(name) || strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://")
}

// nearest returns the known name that is the fewest edits away, at most limit.
func nearest(name string, known map[string]field, limit int) string {
	best, hint := limit+1, ""
	for candidate := range known {
		d := distance(strings.ToUpper(name), candidate)
		if d < best || d == best && candidate < hint {
			best, hint = d, candidate
		}
	}
	return hint
}

// distance counts the edits between two names. A swap of neighbours is one.
func distance(a, b string) int { return edlib.OSADamerauLevenshteinDistance(a, b) }
