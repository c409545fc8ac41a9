package output

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func newPrinter(t *testing.T, options Options) (p *Printer, stdout, stderr *bytes.Buffer) {
	t.Helper()
	stdout, stderr = new(bytes.Buffer), new(bytes.Buffer)
	p, err := New(stdout, stderr, options)
	require.NoError(t, err)
	return p, stdout, stderr
}

var testColumns = []Column{{Header: "NAME", Path: "name"}, {Header: "N", Path: "a.n"}, {Header: "MORE", Path: "more", Wide: true}}

func TestListsInEveryFormat(t *testing.T) {
	const first, second = `{"name":"日本語","a":{"n":12345678901234567891},"more":1.10}`, `{"name":"no"}`
	for format, want := range map[string]struct{ two, none string }{
		"table": {"NAME    N\n日本語  12345678901234567891\nno      -\n", "NAME  N\n"},
		"wide":  {"NAME    N                     MORE\n日本語  12345678901234567891  1.10\nno      -                     -\n", "NAME  N  MORE\n"},
		"json": {"[\n  {\n    \"name\": \"日本語\",\n    \"a\": {\n      \"n\": 12345678901234567891\n    },\n    \"more\": 1.10\n  },\n" +
			"  {\n    \"name\": \"no\"\n  }\n]\n", "[]\n"},
		"ndjson":            {first + "\n" + second + "\n", ""},
		"JSONL":             {first + "\n" + second + "\n", ""},
		"raw":               {first + "\n" + second + "\n", ""},
		"yaml":              {"- name: 日本語\n  a:\n    \"n\": 12345678901234567891\n  more: 1.10\n- name: \"no\"\n", "[]\n"},
		"jsonpath=.[0].a.n": {"12345678901234567891\n", ""},
		"jsonpath=[*].name": {"日本語\nno\n", ""},
		"jsonpath=[1]":      {second + "\n", ""},
		`jsonpath=[0]["a"]`: {`{"n":12345678901234567891}` + "\n", ""},
	} {
		p, stdout, _ := newPrinter(t, Options{Format: format})
		require.NoError(t, p.List(testColumns...).Close())
		require.Equal(t, want.none, stdout.String(), format)

		stdout.Reset()
		list := p.List(testColumns...)
		require.NoError(t, errors.Join(list.Add(json.RawMessage(first)), list.Add(json.RawMessage(second)), list.Close()))
		require.Equal(t, want.two, stdout.String(), format)
	}
}

func TestWrongFormatsAreRejected(t *testing.T) {
	for _, format := range []string{"xml", "json=a", "jsonpath", "jsonpath=", "jsonpath=.a[", "jsonpath=.a..b", "jsonpath=.a[x]", "jsonpath=.a[-1]", "jsonpath={.a}", "jsonpath=$.a"} {
		_, err := New(nil, nil, Options{Format: format})
		require.Error(t, err, format)
	}
}

func TestAPathThatMatchesNothingIsAnError(t *testing.T) {
	for _, path := range []string{".b", ".a[1]", ".a[0].b", "[0]"} {
		p, _, _ := newPrinter(t, Options{Format: "jsonpath=" + path})
		require.ErrorIs(t, p.Object(json.RawMessage(`{"a":[1]}`)), ErrNoMatch, path)
	}
	p, stdout, _ := newPrinter(t, Options{Format: "jsonpath=.a[*].b"})
	require.NoError(t, p.Object(json.RawMessage(`{"a":[]}`)), "an empty list is not a wrong path")
	require.Empty(t, stdout.String())
}

func TestATableStreamsAfterItsAlignedRows(t *testing.T) {
	p, stdout, _ := newPrinter(t, Options{Format: "table", NoHeaders: true})
	list := p.List(Column{})
	for i := range alignedRows - 1 {
		require.NoError(t, list.Add(i))
	}
	require.Empty(t, stdout.String())
	require.NoError(t, errors.Join(list.Add(0), list.Add(0)))
	require.Equal(t, alignedRows+1, strings.Count(stdout.String(), "\n"))
}

func TestAFailedListIsStillJSON(t *testing.T) {
	p, stdout, _ := newPrinter(t, Options{})
	failure := errors.New("page 2 failed")
	list := p.List()
	require.NoError(t, list.Add(1))
	require.ErrorIs(t, list.Fail(failure), failure)
	require.JSONEq(t, "[1]", stdout.String())
}

const controls = "\x1b[2J\a\r\x7f\u009b\u0085\u202e\u2066\u2028"

func TestControlCharactersNeverReachATerminal(t *testing.T) {
	row := map[string]string{"name": controls, controls: "x"}
	for _, format := range []string{"table", "wide", "json", "ndjson", "yaml", "raw", "jsonpath=.name"} {
		p, stdout, stderr := newPrinter(t, Options{Format: format, Terminal: true})
		require.NoError(t, errors.Join(p.Object(row), p.Line(row), p.Result(row, "%s", controls), p.Printf("%s\xff", controls)))
		if format != "jsonpath=.name" {
			require.NoError(t, p.Rows([]any{row}, "", testColumns...))
		}
		p.Warnf("%s", controls)
		require.False(t, strings.ContainsAny(stdout.String()+stderr.String(), strings.Replace(controls, "[2J", "", 1)), "%s: %q", format, stdout)
		require.NotContains(t, stdout.String(), "\xff")
	}
}

func FuzzStringsSurviveJSONAndYAML(f *testing.F) {
	for _, text := range []string{controls, "", "no", "null", "~", "1e3", "0x1f", "2026-01-01", "<<", " a", "a: b", "a\n b\n", "\ufeff", "😀", "\\u202e", strings.Repeat("long ", 50)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text = string([]rune(text))
		want := map[string]any{text: []any{text}}
		for format, decode := range map[string]func([]byte, any) error{"json": json.Unmarshal, "yaml": yaml.Unmarshal} {
			p, stdout, _ := newPrinter(t, Options{Format: format})
			require.NoError(t, p.Object(want))
			var got map[string]any
			require.NoError(t, decode(stdout.Bytes(), &got), stdout.String())
			require.Equal(t, want, got, stdout.String())
		}
	})
}

func TestResultsAndSummaries(t *testing.T) {
	for _, c := range []struct {
		options         Options
		result, summary string
	}{
		{Options{Terminal: true}, "text\n", "text\n"},
		{Options{}, "1\n", "text\n"},
		{Options{Format: "json"}, "1\n", "1\n"},
		{Options{Quiet: true}, "", ""},
		{Options{Quiet: true, Format: "json"}, "1\n", "1\n"},
	} {
		p, stdout, _ := newPrinter(t, c.options)
		require.NoError(t, errors.Join(p.Result(1, "text"), p.Printf("|"), p.Summary(1, "text")))
		require.Equal(t, c.result+"|"+c.summary, stdout.String(), "%+v", c.options)
	}
}

func TestAnObjectWithoutFieldsShowsEveryMember(t *testing.T) {
	p, stdout, _ := newPrinter(t, Options{Format: "table"})
	require.NoError(t, p.Object(json.RawMessage(`{"a":{"b":[{"c":1}],"d":[1,2]},"e":null}`)))
	require.Equal(t, "a.b[0].c:  1\na.d:       [1,2]\ne:         -\n", stdout.String())
}

func TestUnits(t *testing.T) {
	for n, want := range map[int64]string{1023: "1023B", 1024: "1.0KiB", 1<<20 - 1: "1.0MiB", 1<<63 - 1: "8.0EiB"} {
		require.Equal(t, want, Size(n))
	}
	for d, want := range map[time.Duration]string{0: "0s", 250 * time.Millisecond: "250ms", 310 * time.Second: "5m10s", -61 * time.Minute: "-1h1m", 76 * time.Hour: "3d4h"} {
		require.Equal(t, want, Duration(d))
	}
	require.Equal(t, "äbc", Truncate("äbc", 3))
	require.Equal(t, "äb…", Truncate("äbcd", 3))
}

func TestProgressIsShownOnlyOnATerminal(t *testing.T) {
	for options, want := range map[Options]string{
		{ErrTerminal: true}:              clearLine + "10 sent, 40/s" + clearLine,
		{ErrTerminal: true, Quiet: true}: "",
		{}:                               "",
	} {
		synctest.Test(t, func(t *testing.T) {
			p, _, stderr := newPrinter(t, options)
			progress := p.Progress("sent")
			progress.Add(10)
			time.Sleep(progressInterval * 3 / 2)
			progress.Stop()
			progress.Stop()
			require.Equal(t, want, stderr.String())
		})
	}
}
