package compat_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// queenctl returns the version's queenctl, with a home folder of its own.
func (v version) queenctl(t *testing.T, server string) program {
	t.Helper()
	home := t.TempDir()
	env := []string{"QUEEN_SERVER=" + server, "HOME=" + home, "XDG_CACHE_HOME=" + home}
	return func(args ...string) harness.Ended { return v.Run(t, "queenctl", env, args...) }
}

// flagLine matches the short name, the name and the kind of value of a flag in a help text.
var flagLine = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)( \S)?`)

// addCommand records the aliases, flags and subcommands that a command's help lists.
func (m members) addCommand(p program, path string) {
	args := strings.Fields(path)[1:]
	_, help, _ := strings.Cut(p(append(args, "--help")...).Stdout, "\nUsage:\n")
	for section := range strings.SplitSeq("Usage:\n"+help, "\n\n") {
		switch title, body, _ := strings.Cut(section, "\n"); title {
		case "Usage:", "Examples:":
		case "Aliases:":
			for _, alias := range (source{body}).find(`([\w-]+)`) {
				m.add(path, " as "+alias)
			}
		case "Flags:", "Global Flags:":
			for _, match := range flagLine.FindAllStringSubmatch(body, -1) {
				flag := m.add(path, " "+match[2])
				m[flag].types = []string{map[bool]string{true: "switch", false: "value"}[match[3] == ""]}
				if match[1] != "" {
					m.add(flag, " as "+match[1])
				}
			}
		default:
			for _, name := range (source{body}).find(`(?m)^  ([a-z][\w-]*) +[A-Z]`) {
				m.addCommand(p, m.add(path, " "+name))
			}
		}
	}
}

func commandMembers(p program) members {
	m := members{}
	m.addCommand(p, m.add("", "queenctl"))
	return m
}

func TestCommandsAndFlagsOfQueenctl(t *testing.T) {
	t.Parallel()
	eachRelease(t, firstManual, func(t *testing.T, released version) {
		nowhere := "http://" + freeport.Address(freeport.For(t))
		before := commandMembers(released.queenctl(t, nowhere))
		for _, path := range []string{"queenctl queue list --namespace", "queenctl queue list as ls", "queenctl kv put --output as -o"} {
			require.NotNil(t, before[path], path)
		}
		areaFlags.requireKept(t, released, memberBreaks(before, commandMembers(current.queenctl(t, nowhere))))
	})
}

// script has a command in each line, after the exit code that the release gives it. LAST is a file with the
// output of the line before, NOWHERE a port without a server, and GUARDED a broker that needs a token.
const script = `0 version
0 ping
0 queue configure orders --lease-time 1h --namespace shop --task billing
0 push orders --partition p --data {"n":1}
0 push orders --partition p --data {"n":2}
0 push orders --partition p --data {"n":3}
0 peek orders
0 tail orders --no-group
0 export orders
0 import copy -f LAST
0 replay orders --cg g --to beginning
0 pop orders --cg g --partition p -n 1
0 ack --batch LAST
0 skip orders --cg g --partition p --offset 1 --yes
0 pause orders --cg g --partition p
0 stuck orders
0 resume orders --cg g --partition p
0 queue list
0 queue describe orders
0 queue depth orders
0 partition list orders
0 messages list --queue orders
0 cg list
0 cg describe g
0 namespace list
0 task list
0 status
0 dlq list --queue orders
0 dlq redrive --queue orders --yes
0 kv put carts k {"items":2} --ttl 1d
0 kv get carts k
0 kv list carts
0 kv delete carts k --yes
4 kv get carts k
0 timer set reminders k 1 --in 1d
0 timer set reminders other 1 --in 1d
0 timer list reminders
0 timer cancel reminders k --yes
4 timer get reminders k
0 schedule set reports k 1 --every 1h
0 schedule list
0 schedule delete reports k --yes
0 maintenance get
1 purge orders
0 purge orders --yes
4 pop orders --cg g --wait=false
0 cg delete g --yes
0 queue delete orders --yes
1 queue describe orders
1 push orders --data {
1 --no-such-flag
2 ping --server NOWHERE
3 queue list --server GUARDED`

// addResult records the exit code of a command, and the members and types of the JSON that it printed.
func (m members) addResult(path string, ended harness.Ended) {
	m[m.add(path, ": exit code")].values = []string{strconv.Itoa(ended.Code)}
	for decoder := json.NewDecoder(strings.NewReader(ended.Stdout)); ; {
		var value any
		if decoder.Decode(&value) != nil {
			return
		}
		m.addValue(m.add(path, ": output"), value)
	}
}

func (m members) addValue(path string, value any) {
	if value != nil {
		m[path].types = append(m[path].types, fmt.Sprintf("%T", value))
	}
	for name, member := range asObject(value) {
		m.addValue(m.add(path, "."+name), member)
	}
	for _, element := range asList(value) {
		m.addValue(m.add(path, "[]"), element)
	}
}

// runScript runs the script with one version's queenctl against another version's broker.
func runScript(t *testing.T, client, server version) members {
	t.Helper()
	db, last := harness.NewDatabaseFor(t, true), filepath.Join(t.TempDir(), "last.jsonl")
	p := client.queenctl(t, server.StartBroker(t, db).URL)
	guarded := server.StartBroker(t, db, "JWT_ENABLED=true", "JWT_SECRET="+strings.Repeat("s", 64))
	names := strings.NewReplacer("LAST", last, "NOWHERE", "http://"+freeport.Address(freeport.For(t)), "GUARDED", guarded.URL)
	m := members{}
	for line := range strings.SplitSeq(script, "\n") {
		words := strings.Fields(line)
		for i := range words {
			words[i] = names.Replace(words[i])
		}
		ended := p(append(words[1:], "-o", "json")...)
		if strconv.Itoa(ended.Code) != words[0] {
			t.Logf("%q of %s exits with %d: %s", line, client.name, ended.Code, ended.Stderr)
			require.Equal(t, current, server, "the script must state what the release does")
		}
		require.NoError(t, os.WriteFile(last, []byte(ended.Stdout), 0o600))
		m.addResult(m.add("", line), ended)
	}
	return m
}

func TestOutputAndExitCodesOfQueenctl(t *testing.T) {
	t.Parallel()
	eachRelease(t, firstManual, func(t *testing.T, released version) {
		before := runScript(t, released, released)
		require.NotNil(t, before["0 kv get carts k: output.value.items"])
		areaOutput.requireKept(t, released, slices.Concat(
			memberBreaks(before, runScript(t, current, current)),
			memberBreaks(before, runScript(t, released, current)))) // this also runs the released SDK
	})
}

func TestPlantedBreaksOfQueenctlAreFound(t *testing.T) {
	t.Parallel()
	of := func(flags string, result harness.Ended) members {
		m := commandMembers(func(...string) harness.Ended {
			return harness.Ended{Stdout: "\nUsage:\n  queenctl\n\nFlags:\n" + flags}
		})
		m.addResult("queenctl", result)
		return m
	}
	require.Equal(t, []string{
		"queenctl --gone is gone", "queenctl --limit as -n is gone", `queenctl --yes has lost the types ["switch"]`,
		`queenctl: exit code has lost the values ["4"]`, `queenctl: output[].id has lost the types ["float64"]`, "queenctl: output[].name is gone",
	}, memberBreaks(
		of("      --gone   a\n  -n, --limit int   b\n      --yes   c", harness.Ended{Code: 4, Stdout: `[{"id":1,"name":"a"}]`}),
		of("      --limit int   b\n      --yes word   c", harness.Ended{Stdout: `[{"id":"1","added":true}]`})))
}
