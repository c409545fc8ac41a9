package split

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/queenmq/queen/pkg/store"
)

var (
	// These two read synchronous_standby_names, which PostgreSQL has validated.
	countedList = regexp.MustCompile(`(?is)^\s*(?:any|first)?\s*(\d+)\s*\((.*)\)\s*$`)
	listedName  = regexp.MustCompile(`"(?:[^"]|"")*"|[^\s,]+`)

	// pg_stat_wal_receiver quotes no value, and lists application_name before its fallback.
	applicationName = regexp.MustCompile(`\b(?:fallback_)?application_name=(.*?)(?: \w+=|$)`)
)

// canCommit reports whether the standbys satisfy a value of synchronous_standby_names.
func canCommit(setting string, standbys []string) bool {
	needed := 1
	if m := countedList.FindStringSubmatch(setting); m != nil {
		needed, _ = strconv.Atoi(m[1])
		setting = m[2]
	}
	names := listedName.FindAllString(setting, -1)
	for i, name := range names {
		if name[0] == '"' {
			names[i] = strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
		}
	}
	for _, standby := range standbys {
		if slices.ContainsFunc(names, func(name string) bool { return name == "*" || strings.EqualFold(name, standby) }) {
			needed--
		}
	}
	return len(names) == 0 || needed <= 0
}

// streamingName returns the name under which a standby's primary knows it.
func streamingName(connInfo string) string {
	if m := applicationName.FindStringSubmatch(connInfo); m != nil {
		return m[1]
	}
	return ""
}

func standbyNames(server store.Replication) (names []string) {
	for _, standby := range server.Standbys {
		names = append(names, standby.Name)
	}
	return names
}
