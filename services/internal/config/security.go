package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

// securityPrefixes holds the beginnings, without underscores, of the names of security settings and of the
// names that people guess for them. Each row applies to the programs that read its variable, because
// services often share one environment file.
var securityPrefixes = map[string]string{
	"JWT_ENABLED":            "JWT JWKS QUEENJWT QUEENJWKS QUEENAUTH QUEENOIDC",
	"QUEEN_TENANCY_HEADER":   "QUEENTENANCY QUEENTENANTHEADER QUEENTENANTCLAIM TENANCYHEADER QUEENKVTRUSTED QUEENTRUSTED",
	"QUEEN_TLS_CERT":         "QUEENTLS QUEENSSL QUEENMTLS TLSCERT TLSKEY TLSCLIENTCA",
	"QUEEN_SQS_KEYS_FILE":    "QUEENSQSKEY QUEENSQSACCESS SQSKEYSFILE",
	"QUEEN_ENCRYPTION_KEY":   "QUEENENCRYPT",
	"QUEEN_QUEUE_DEFAULTS":   "QUEENQUEUEDEFAULT",
	"QUEEN_SYNC_SECRET":      "QUEENSYNCSECRET QUEENMESHSECRET",
	"QUEEN_MESH_BIND_ADDR":   "QUEENMESHBIND",
	"QUEEN_WEBHOOK_ALLOW":    "QUEENWEBHOOK",
	"QUEEN_ALLOWED_HOSTS":    "QUEENALLOWED",
	"QUEEN_BIND_ADDR":        "QUEENBIND QUEENLISTEN",
	"QUEEN_OPS_ADDR":         "QUEENOPSADDR",
	"QUEEN_KV_REQUIRE_GRANT": "QUEENKVREQUIRE QUEENEPHEMERALREQUIRE",
	"PG_USE_SSL":             "PGSSL PGTLS PGUSESSL PGUSETLS PGREQUIRE PGCHANNELBINDING QUEENPGSSL QUEENPGUSESSL",
}

// separators also matches the byte order mark that some editors put before the first name in a file.
var separators = regexp.MustCompile(`[^A-Z0-9]`)

func joined(name string) string { return separators.ReplaceAllString(strings.ToUpper(name), "") }

// securityRow returns the key of the row of securityPrefixes that a name belongs to, or "".
func securityRow(name string, known map[string]field) string {
	name = joined(name)
	for variable, prefixes := range securityPrefixes {
		if known[variable].name != "" && slices.ContainsFunc(strings.Fields(prefixes), func(p string) bool { return strings.HasPrefix(name, p) }) {
			return variable
		}
	}
	return ""
}

// nearMisses returns a problem for each variable that is set, is not read, and resembles a security setting.
// A warning would leave the service running without the protection that was meant.
func nearMisses(environ []string, specs []any) (problems []error) {
	known := knownVariables(specs)
	values := unread(environ, known)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		row := cmp.Or(securityRow(name, known), securityRow(nearest(name, known, maxTypoDistance), known))
		if row != "" && strings.TrimSpace(values[name]) != "" {
			problems = append(problems, fmt.Errorf("%+q is not a setting, but resembles the security setting %s: correct its name, or unset it",
				name, mostAlike(name, row, known)))
		}
	}
	return problems
}

// mostAlike returns the variable of a row whose name is the nearest. One that only continues the name, or that the
// name continues, comes first.
func mostAlike(name, row string, known map[string]field) string {
	bare := func(s string) string { return strings.TrimPrefix(joined(s), "QUEEN") }
	rank := func(candidate string) int {
		a, b := bare(name), bare(candidate)
		if strings.HasPrefix(a, b) || strings.HasPrefix(b, a) {
			return distance(a, b) - len(a+b)
		}
		return distance(a, b)
	}
	candidates := slices.DeleteFunc(slices.Sorted(maps.Keys(known)), func(s string) bool { return securityRow(s, known) != row })
	return slices.MinFunc(candidates, func(a, b string) int { return rank(a) - rank(b) })
}

// RejectBlank returns an error for each of the variables that is set but blank. It is for those without which a
// protection is off, because a blank value is what a failed substitution leaves.
func RejectBlank(names ...string) error {
	var problems []error
	for _, name := range names {
		if _, set := os.LookupEnv(name); set && !Given(name) {
			problems = append(problems, fmt.Errorf("%s is empty: give it a value, or unset it to run without that protection", name))
		}
	}
	return errors.Join(problems...)
}
