package config

import (
	"regexp"
	"slices"
	"strings"
)

// databasePrefix matches the prefixes that libpq, images, platforms and frameworks use for database
// settings, after underscores are removed.
var databasePrefix = regexp.MustCompile(`^(QUEEN)?(POSTGRESQL|POSTGRES|DATABASE|PG|DB)`)

// databaseSettings maps each of our variables to the suffixes that other software uses for the same
// setting. Suffixes under the empty key have no equivalent in Queen.
var databaseSettings = map[string]string{
	"PG_URL": "URL URI DSN CONNECTIONSTRING CONNECTIONURL CONNSTRING SERVICE SERVICEFILE " +
		"SSLCERT SSLKEY SSLPASSWORD SSLNEGOTIATION CHANNELBINDING CONNECTTIMEOUT TARGETSESSIONATTRS PASSFILE APPNAME",
	"PG_HOST":                    "HOST HOSTNAME HOSTADDR ADDR ADDRESS SERVER",
	"PG_PORT":                    "PORT",
	"PG_USER":                    "USER USERNAME",
	"PG_PASSWORD":                "PASSWORD PASS PASSWD PWD",
	"PG_PASSWORD_FILE":           "PASSWORDFILE",
	"PG_DATABASE":                "DATABASE DB NAME DBNAME DATABASENAME",
	"PG_USE_SSL":                 "USESSL SSL SSLMODE SSLENABLED REQUIRESSL TLS USETLS",
	"PG_SSL_REJECT_UNAUTHORIZED": "SSLREJECTUNAUTHORIZED SSLVERIFY",
	"PG_SSL_ROOT_CERT":           "SSLROOTCERT SSLCA CACERT",
	"DB_POOL_SIZE":               "POOLSIZE POOL POOLMAX MAXCONNS",
	"QUEEN_STMT_TIMEOUT_MS":      "STATEMENTTIMEOUT",
	"": "OPTIONS TZ SCHEMA CLIENTENCODING DATESTYLE GEQO REQUIREAUTH REQUIREPEER LOADBALANCEHOSTS " +
		"SSLSNI SSLCERTMODE SSLCOMPRESSION SSLCRL SSLCRLDIR SSLMINPROTOCOLVERSION SSLMAXPROTOCOLVERSION " +
		"MINPROTOCOLVERSION MAXPROTOCOLVERSION GSSENCMODE GSSLIB GSSDELEGATION KRBSRVNAME",
}

// maxTypoDistance is the largest edit distance at which a PG_ name counts as a misspelling of ours.
// It is small because other programs share the prefix (PG_MAJOR, PG_COLOR).
const maxTypoDistance = 2

// lookAlike reports whether an unknown name resembles one of our settings, and returns the variable
// to set instead, if any.
func lookAlike(name string, known map[string]field) (instead string, ok bool) {
	name = strings.ToUpper(name)
	if bare, prefixed := strings.CutPrefix(name, ownPrefix); prefixed && known[bare].name != "" {
		return bare, true
	}
	joined := strings.ReplaceAll(name, "_", "")
	if prefix := databasePrefix.FindString(joined); prefix != "" {
		for variable, spellings := range databaseSettings {
			if slices.Contains(strings.Fields(spellings), joined[len(prefix):]) {
				return variable, variable == "" || known[variable].name != ""
			}
		}
	}
	if strings.HasPrefix(name, "PG_") {
		instead = nearest(name, known, maxTypoDistance)
	}
	return instead, instead != ""
}
