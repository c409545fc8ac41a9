package compat_test

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const variableName = `[A-Z][A-Z0-9_]+`

// variables are the environment variables of one service.
type variables struct {
	settings []string // logged at boot, and their aliases
	direct   []string // read past the configuration, with Getenv or LookupEnv
	quoted   []string // every string of the source that could name a variable
}

// readVariables takes the variables of a service from its JSON log and its source.
func readVariables(log string, s source) variables {
	v := variables{direct: s.find(`(?:[gG]etenv|LookupEnv)\("(` + variableName + `)"\)`), quoted: s.find(`"(` + variableName + `)"`)}
	isName := regexp.MustCompile(`^` + variableName + `$`).MatchString
	for line := range strings.Lines(log) {
		var entry object
		if json.Unmarshal([]byte(line), &entry) != nil || !strings.Contains(line, `"config: `) {
			continue
		}
		for key := range entry {
			if isName(key) {
				v.settings = append(v.settings, key)
			}
		}
	}
	for _, tag := range s.find("`([^`\n]*\\balias:\"[^`\n]*)`") {
		if name := (source{tag}).find(`envconfig:"(\w+)"`); len(name) == 1 && slices.Contains(v.settings, name[0]) {
			v.settings = append(v.settings, strings.Split((source{tag}).find(`alias:"([^"]*)"`)[0], ",")...)
		}
	}
	return v
}

// variableBreaks lists the variables that are gone. A setting must stay a setting or
// become an alias: its name alone may survive in an error message. A variable that is read
// directly may move into a constant or a list.
func variableBreaks(before, after variables) []string {
	var breaks []string
	for _, name := range slices.Concat(missing(before.settings, after.settings), missing(before.direct, slices.Concat(after.settings, after.quoted))) {
		breaks = append(breaks, "the variable "+name+" is gone")
	}
	return breaks
}

func TestPlantedBreaksOfVariablesAreFound(t *testing.T) {
	t.Parallel()
	before := readVariables(`{"msg":"config: server","PORT":1,"OLD_NAME":2,"GONE":3,"slots":4}`+"\n"+`{"msg":"ready","NO_SETTING":1}`, source{
		"Port int `envconfig:\"PORT\" alias:\"KEPT_ALIAS,LOST_ALIAS\"`",
		"Unused int `envconfig:\"OF_ANOTHER_SERVICE\" alias:\"ITS_ALIAS\"`",
		`os.Getenv("MOVED"); getenv("UNREAD")`,
	})
	after := readVariables(`{"msg":"config: server","PORT":1,"NEW_NAME":2}`, source{
		"Port int `envconfig:\"PORT\" alias:\"KEPT_ALIAS\"`",
		"Renamed int `envconfig:\"NEW_NAME\" alias:\"OLD_NAME\"`",
		`const moved = "MOVED"; atLeast("GONE", 1)`,
	})
	require.Equal(t, []string{"the variable GONE is gone", "the variable LOST_ALIAS is gone", "the variable UNREAD is gone"}, variableBreaks(before, after))
}
