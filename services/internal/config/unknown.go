package config

import (
	"context"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/queenmq/queen/services/internal/logging"

	"github.com/hbollon/go-edlib"
)

// maxHintDistance is the largest edit distance at which a known name is suggested.
const maxHintDistance = 3

const serviceLinks = `_SERVICE_(HOST|PORT(_[A-Z0-9_]+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?$`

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
	links := regexp.MustCompile(serviceLinks)
	values := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if _, read := known[name]; !read && !isServiceLink(links, name, value) {
			values[name] = value
		}
	}
	return values
}

const (
	ownPrefix = "QUEEN_"
	// testPrefix marks the variables of the test suites, which get no warning.
	testPrefix = "QUEEN_TEST_"
)

// ownName matches the names that no other program uses.
var ownName = regexp.MustCompile(`^(` + ownPrefix + `|POP_WAIT_|FILE_BUFFER_)`)

// WarnUnknown warns about likely mistakes in environ: QUEEN_* variables that no spec reads, other
// programs' names for our settings (DATABASE_URL, PGHOST), secrets that end in a line break, and numbers
// beyond a floor or a ceiling. It logs no other value.
func WarnUnknown(ctx context.Context, log *slog.Logger, environ []string, specs ...any) {
	known := knownVariables(specs)
	instead := map[string]string{}
	for name, value := range unread(environ, known) {
		if variable, ok := lookAlike(name, known); ok && TrimCR(value) != "" {
			instead[name] = variable
		} else if ownName.MatchString(name) && !strings.HasPrefix(name, testPrefix) {
			instead[name] = nearest(name, known, maxHintDistance)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(instead)) {
		attrs := []slog.Attr{slog.String(logging.KeyVariable, name)}
		switch hint, f := instead[name], known[instead[name]]; {
		case f.replacement() != "": // setting it as well would be an error
			attrs = append(attrs, slog.String(logging.KeyDidYouMean, f.replacement()),
				slog.String(logging.KeyReason, f.replacement()+" is set and takes the place of "+hint))
		case hint != "":
			attrs = append(attrs, slog.String(logging.KeyDidYouMean, hint))
		}
		log.LogAttrs(ctx, slog.LevelWarn, "environment variable is not read", attrs...)
	}
	for _, f := range allFields(specs) {
		f.warnLineEnd(ctx, log)
		f.warnAdjusted(ctx, log)
	}
}

// isServiceLink recognises the variables that Kubernetes injects for each Service in the namespace,
// such as QUEEN_PORT_6632_TCP for a Service named queen. They are generated, so they cannot be
// typos.
func isServiceLink(links *regexp.Regexp, name, value string) bool {
	return links.MatchString(name) || strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://")
}

// nearest returns the known name that is the fewest edits away, at most limit.
func nearest(name string, known map[string]field, limit int) string {
	best, hint := limit+1, ""
	for candidate := range known {
		d := distance(name, candidate)
		if d < best || d == best && candidate < hint {
			best, hint = d, candidate
		}
	}
	if best > limit {
		return ""
	}
	return hint
}

// distance counts the edits between two names. A swap of neighbours is one.
func distance(a, b string) int { return edlib.OSADamerauLevenshteinDistance(a, b) }
