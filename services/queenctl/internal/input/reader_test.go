package input

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/unicode"
)

// readAll returns each record as "line data".
func readAll(r io.Reader, options Options) (records []string, err error) {
	for reader := NewReader(r, options); ; {
		record, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return records, nil
		} else if err != nil {
			return records, err
		}
		records = append(records, fmt.Sprintf("%d %s", record.Line, record.Data))
	}
}

func inUTF16(text string, bigEndian bool) string {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		if bigEndian {
			unit = unit>>8 | unit<<8
		}
		encoded = append(encoded, byte(unit), byte(unit>>8))
	}
	return string(encoded)
}

func TestEveryEncodingAndLineEndGivesTheSameRecords(t *testing.T) {
	for text, want := range map[string][]string{
		"\n{\"n\": 12345678901234567890}\n  \n\"é😀\"\n": {`2 {"n": 12345678901234567890}`, `4 "é😀"`},
		"{\n  \"a\": [\n    1\n  ]\n}\n{}":              {`1 {"a":[1]}`, `6 {}`},
		"[\n  {\n    \"a\": \"],\\\"\"\n  },\n  2\n]\n": {`2 {"a":"],\""}`, `5 2`},
		"\"\uFFFD😀\uFFFD\"\n":                           {"1 \"\uFFFD😀\uFFFD\""},
		"[1,[2]]\n":                                     {`1 [1,[2]]`},
		"[ {},2]\n":                                     {`1 {}`, `1 2`},
		"[1,2]\n[3]\n":                                  {`1 [1,2]`, `2 [3]`},
		"[ ]\n":                                         nil,
		" \n":                                           nil,
		"1\n\uFEFF2\n":                                  {`1 1`, `2 2`},
		"a,b\n007,\"x\ny\"\n\n,\n<, z\n":                {`2 {"a":"007","b":"x\ny"}`, `6 {"a":"<","b":" z"}`},
		"\na ;price, net;\n1;2,5;\n;;\n":                {`3 {"a":"1","price, net":"2,5"}`},
		"a\tb\n\t2\n":                                   {`2 {"a":"","b":"2"}`},
		"home,away\nAway,Home\n\"home\",away\n1,2":      {`2 {"home":"Away","away":"Home"}`, `3 {"home":"home","away":"away"}`, `4 {"home":"1","away":"2"}`},
		"sep=§\na§b\n¢§2\n":                             {`3 {"a":"¢","b":"2"}`},
		"\ta\tb\n\t1\t2\n":                              {`2 {"a":"1","b":"2"}`},
		"sep=:\na:b\n1:2\n":                             {`3 {"a":"1","b":"2"}`},
		"\"a\", \"b;\"\n\"1\", \"2,3\"\n":               {`2 {"a":"1","b;":"2,3"}`},
	} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			text := strings.ReplaceAll(text, "\n", end)
			want := slices.Clone(want)
			for i := range want { // a field keeps its line ends
				want[i] = strings.ReplaceAll(want[i], `"x\ny"`, strconv.Quote("x"+end+"y"))
			}
			marked := byteOrderMark + text
			for _, saved := range []string{text, marked, inUTF16(marked, false), inUTF16(marked, true)} {
				for _, r := range []io.Reader{strings.NewReader(saved), iotest.OneByteReader(strings.NewReader(saved))} {
					got, err := readAll(r, Options{})
					require.NoError(t, err, "%q", saved)
					require.Equal(t, want, got, "%q", saved)
				}
			}
		}
	}
}

func TestAFaultNamesItsLine(t *testing.T) {
	for _, c := range []struct {
		text    string
		options Options
		before  int
		err     string
	}{
		{text: "{}\n{\"a\":1\n{}\n", before: 1, err: "line 2: not valid JSON"},
		{text: "{}\n{},\n", before: 1, err: "line 2: not valid JSON"},
		{text: "{}\n\"\xe9\"\n", before: 1, err: "line 2: the text is not valid UTF-8"},
		{text: "[\"\uFFFD\",\"\xe9\",{}]", options: Options{Format: JSONArray}, before: 1, err: "line 1: the text is not valid UTF-8"},
		{text: inUTF16("\uFEFFa,b\n1,2", false) + "3", err: "line 2: the text is not valid UTF-16LE: it has half of a surrogate pair, or ends within a character"},
		{text: inUTF16("\uFEFF1\n", true) + "\x00", before: 1, err: "line 2: the text is not valid UTF-16BE"},
		{text: inUTF16("1\n2", false), err: "UTF-16 without a byte order mark"},
		{text: inUTF16("a,b\n1,2", true), options: Options{Format: CSV}, err: "UTF-16 without a byte order mark"},
		{text: "{}\n{\"id\":1,\"cents\":NaN}\n", before: 1, err: `line 2: not valid JSON: near ":1,\"cents\":NaN}"`},
		{text: "{\"a\":1,}\n", err: "JSON has no NaN, Infinity, comments, trailing commas"},
		{text: "{“a”:1}\n", err: `near "{“a”:1}"`},
		{text: "a\n1\u00a0200\n", options: Options{JSONColumns: []string{"a"}}, err: `"1\u00a0200" is not valid JSON; write a number as`},
		{text: "hello\nworld\n", err: "line 1: not valid JSON"},
		{text: "// a, b\n[1,2]\n", err: "line 1: not valid JSON"},
		{text: "hello, world\n", err: "line 1: not valid JSON"},
		{text: "\x1f\x8b\x08\x00", err: "compressed"},
		{text: "[\n1,\n{\n\"a\" 1\n}]", before: 1, err: "line 4: item 2 of the array"},
		{text: "[1,\n2,\n]", before: 2, err: "line 3: item 3 of the array: not valid JSON"},
		{text: "[1,\n2", before: 2, err: "line 2: the array has no closing"},
		{text: "[1,\n2]\n3", before: 2, err: "line 3: text follows"},
		{text: "a,b\n1,2\n3\n", before: 1, err: "line 3: the row has 1 fields"},
		{text: "a,b\n1,2,3\n", err: "line 2: the row has 3 fields"},
		{text: "a,b\n1,2\n3,\"x\n4,5\n", before: 1, err: "line 3: extraneous or missing"},
		{text: "a,b\n1,\"x\n2,27\" y\n", err: "line 2: extraneous or missing"},
		{text: "a,b\n\"1\",27\" x\n2,5\" y\n", err: "line 2: extraneous or missing"},
		{text: "a,b\n1,27\" x\n", err: "line 2: extraneous or missing"},
		{text: "a,b,c\n1, \"x,y\"\n", err: "line 2: extraneous or missing"},
		{text: "log {\"a\":1,\"b\":2}\nlog {\"a\":3,\"b\":4}\n", err: "neither JSON nor a header"},
		{text: "{}\r\n{\"a\":1\r\n{}\r\n", before: 1, err: "line 2: not valid JSON"},
		{text: "a,a\n1,2\n", err: `two columns named "a"; the first line`},
		{text: "1,2\n3,4\n", err: "only numbers"},
		{text: "a,b\na,b\n", options: Options{Format: CSV}, err: "line 2: the row repeats the header on line 1"},
		{text: "a\n1\na\n", options: Options{Format: CSV}, before: 1, err: "line 3: the row repeats the header on line 1"},
		{text: "Report,\n\na,b\n", err: "line 3: column 2 has a value, and no name in the header on line 1; name it, or remove the lines above"},
		{text: "Report\na;b\n", options: Options{Format: CSV}, err: "remove a title"},
		{text: "# Exported\n# By\na,b\n", options: Options{Format: CSV}, err: "is not a header"},
		{text: "a\n1\n1,5\n", options: Options{Delimiter: ';', JSONColumns: []string{"a"}}, before: 1, err: `line 3: column "a"`},
		{text: "a\n1\n", options: Options{JSONColumns: []string{"b"}}, err: `no column "b"`},
		{text: "{}\n", options: Options{Delimiter: ';'}, err: "only to CSV"},
		{text: "12345\n123456\n", options: Options{MaxRecordBytes: 5}, before: 1, err: "line 2: the record has more than 5 bytes"},
		{text: "a,b\n12,45\n\n12,456\n", options: Options{MaxRecordBytes: 5}, before: 1, err: "line 4: the record has more than 5 bytes"},
	} {
		got, err := readAll(strings.NewReader(c.text), c.options)
		require.ErrorContains(t, err, c.err, "%q", c.text)
		require.Len(t, got, c.before, "%q", c.text)
	}
}

func TestInvalidTextIsRejectedInEveryEncoding(t *testing.T) {
	le := func(text string) string { return inUTF16(text, false) }
	be := func(text string) string { return inUTF16(text, true) }
	plain := func(text string) string { return text }
	for _, c := range []struct {
		name, mark, damage string
		encode             func(string) string
		given              encoding.Encoding
	}{
		{"UTF-8", "", "\xe9", plain, nil},
		{"UTF-8", "", "\xed\xa0\x80", plain, unicode.UTF8},
		{"UTF-8", byteOrderMark, "\xef\xbf", plain, nil},
		{"UTF-8", byteOrderMark, "\xe9", plain, charmap.Windows1252},
		{"UTF-16LE", byteOrderMark, "\x3d\xd8", le, nil},
		{"UTF-16LE", byteOrderMark, "\x00\xde\x00\xde", le, nil},
		{"UTF-16BE", byteOrderMark, "\xde\x00", be, nil},
		{"UTF-16LE", "", "\x3d\xd8", le, unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)},
		{"WINDOWS-1252", "", "\x81", plain, charmap.Windows1252},
		{"SHIFT_JIS", "", "\xff", plain, japanese.ShiftJIS},
	} {
		cause := "line 3: the text is not valid " + c.name
		if strings.HasPrefix(c.name, "UTF-16") {
			cause += ": it has half of a surrogate pair, or ends within a character"
		}
		// Each layout has one good record, and then the damage at the @ on line 3.
		for _, layout := range []string{"1\n\n\"@\"\n", "1\n\n@", "1\n\n2@\n", "1\n[\n \"@\"\n]", "[\n\n1,\"@\"]", "[\n1\n]@", "a,b\n1,2\n3,@", "a,b\n1,2\n\"@\n\",4"} {
			before, after, _ := strings.Cut(layout, "@")
			saved := c.encode(c.mark+before) + c.damage + c.encode(after)
			for _, r := range []io.Reader{strings.NewReader(saved), iotest.OneByteReader(strings.NewReader(saved))} {
				got, err := readAll(r, Options{Encoding: c.given})
				require.EqualError(t, err, cause, "%q", saved)
				require.ErrorIs(t, err, ErrEncoding)
				require.Len(t, got, 1, "%q", saved)
			}
			if c.given == nil {
				_, err := ReadFile(Stdin, strings.NewReader(saved))
				require.ErrorContains(t, err, "standard input, "+cause, "%q", saved)
			}
		}
	}
}

func TestReadingGoesOnAfterABadLine(t *testing.T) {
	for _, text := range []string{"1\n{\"a\":\n{}\n", "1\r\n{\"a\":\r\n{}", "1\nx y\n2", "1\n2 3\n4", "a,b\n1\n2,3", "a,b\n1,\"2\"x\n3,4", "a,b\n1,\xe9\n3,4"} {
		reader := NewReader(strings.NewReader(text), Options{})
		_, err := reader.Next()
		if err == nil {
			_, err = reader.Next()
		}
		fault, _ := errors.AsType[*LineError](err)
		require.Equal(t, &LineError{Line: 2, Start: fault.Start, Skippable: true, Err: fault.Err}, fault, "%q", text)
		record, err := reader.Next()
		require.NoError(t, err, "%q", text)
		require.Equal(t, 3, record.Line, "%q", text)
	}
}

func TestADamagedHeaderCannotBeSkipped(t *testing.T) {
	_, err := NewReader(strings.NewReader("a,\xe9\n1,2\n"), Options{}).Next()
	fault, _ := errors.AsType[*LineError](err)
	require.EqualError(t, fault, "line 1: the text is not valid UTF-8")
	require.False(t, fault.Skippable)
}

func TestAnArrayOnOneLineMayExceedTheLimitOfARecord(t *testing.T) {
	item := `"` + strings.Repeat("a", 998) + `"`
	got, err := readAll(strings.NewReader("["+strings.Repeat(item+",", 3000)+item+"]"), Options{MaxRecordBytes: len(item)})
	require.NoError(t, err)
	require.Len(t, got, 3001)
}

// readCSV returns the records of a text, separated by spaces, and the warnings.
func readCSV(t *testing.T, text string) (records string, warnings []string) {
	t.Helper()
	got, err := readAll(strings.NewReader(text), Options{Format: CSV, Warnf: func(format string, args ...any) {
		warnings = append(warnings, fmt.Sprintf(format, args...))
	}})
	require.NoError(t, err, text)
	return strings.Join(got, " "), warnings
}

func TestADoubtfulHeaderGetsOneWarning(t *testing.T) {
	for text, want := range map[string]string{
		"ann@example.com,Ann\nbob@example.com,Bob": `"ann@example.com" looks like a value`,
		"id,event\n":                             "no rows follow it",
		"Ann;12,50 €":                            `"12,50 €" looks like a value`,
		"2026-01-02T03:04:05Z,paid\n,sent":       "looks like a value",
		"Ann,paid\nBob,sent\nEve,paid\nJoe,paid": `line 3 is pushed, but its value "paid"`,
		"id,event\n1,paid\nid,state":             `line 3 is pushed, but its value "id"`,
		"id\n1\n\"id\"":                          "line 3 is pushed",
		"home,away\nAway,Home\n1,2":              "line 2 is pushed",
		"#,address2,Q1 2026,@type,名前\n1,x,2,y,z": "",
	} {
		_, warnings := readCSV(t, text)
		require.Len(t, warnings, min(len(want), 1), text)
		require.Contains(t, strings.Join(warnings, ""), want)
	}
}

func TestRowsKeepTheirValuesAndEmptyOnesAreCounted(t *testing.T) {
	for _, c := range []struct{ text, records, warning string }{
		{"a@example.com,A\nb@example.com,B\n", `2 {"a@example.com":"b@example.com","A":"B"}`, "looks like a value"},
		{"a\r\n\"1\r\n2\n3\r\"\r\n", `2 {"a":"1\r\n2\n3\r"}`, ""},
		{"Address 1,2024 sales\n12 Main St,7\n", `2 {"Address 1":"12 Main St","2024 sales":"7"}`, ""},
		{"a,b\n\"\",\"\"\n\n\"\",\n", `2 {"a":"","b":""} 4 {"a":"","b":""}`, ""},
		{"a\n1\n\n\"\"\n", `2 {"a":"1"} 4 {"a":""}`, "not pushed: 1, the first on line 3"},
	} {
		records, warnings := readCSV(t, c.text)
		require.Equal(t, c.records, records)
		require.Len(t, warnings, min(len(c.warning), 1), c.text)
		require.Contains(t, strings.Join(warnings, ""), c.warning)
	}
}

func TestJSONColumnsKeepTheirDigits(t *testing.T) {
	got, err := readAll(strings.NewReader("a,b\n12345678901234567890,1\n,2\n"), Options{JSONColumns: []string{"a"}})
	require.NoError(t, err)
	require.Equal(t, []string{`2 {"a":12345678901234567890,"b":"1"}`, `3 {"a":null,"b":"2"}`}, got)
}

// silentReader stands for a pipe that has nothing more yet.
type silentReader struct{ t *testing.T }

func (r silentReader) Read([]byte) (int, error) {
	r.t.Error("waited for input beyond the record")
	return 0, io.EOF
}

func TestARecordNeedsNoLaterInput(t *testing.T) {
	for _, text := range []string{"1\n", "{}\r", "[{},\n", "a,b\n1,2\n", "a,b\r1,\"2\"\r", inUTF16("\ufeff{}\n", false)} {
		_, err := NewReader(io.MultiReader(strings.NewReader(text), silentReader{t}), Options{}).Next()
		require.NoError(t, err, "%q", text)
	}
}

func TestReadFileDecodesAndLimitsTheText(t *testing.T) {
	text, err := ReadFile(Stdin, strings.NewReader(inUTF16("\ufeff名前: é\uFFFD\r\n", false)))
	require.NoError(t, err)
	require.Equal(t, "名前: é\uFFFD\r\n", string(text))

	large := strings.Repeat("a", MaxBytes+1)
	_, err = ReadFile(Stdin, strings.NewReader(large[1:]))
	require.NoError(t, err)
	_, err = ReadFile(Stdin, strings.NewReader(large))
	require.ErrorContains(t, err, "more than 64 MiB")
}

func TestAFilesNameDecidesWhatAnArrayIs(t *testing.T) {
	for _, c := range []struct {
		name, text string
		want       []string
	}{
		{"a.JSONL", "[{},2]\n", []string{"1 [{},2]"}},
		{"a.jsonl", "[\n 1,\n 2\n]\n", []string{"2 1", "3 2"}},
		{"a.json", "[1,2]\n", []string{"1 1", "1 2"}},
		{"a.json", "[1]\n[2]\n", []string{"1 [1]", "2 [2]"}},
	} {
		got, err := readAll(strings.NewReader(c.text), Options{Format: FormatOf(c.name)})
		require.NoError(t, err)
		require.Equal(t, c.want, got)
	}
}

func FuzzRecordsAreJSON(f *testing.F) {
	for _, text := range []string{"{\"a\":1}\r\n2\n", "[\n{\"a\":\n1}, 2]", "a;b\n1;\"x\ny\"\n", inUTF16("\ufeffa,b\n1,2", true)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, format := range []Format{Detect, JSONLines, JSONArray, CSV} {
			records, _ := readAll(strings.NewReader(text), Options{Format: format})
			for _, record := range records {
				_, data, _ := strings.Cut(record, " ")
				require.True(t, json.Valid([]byte(data)) && utf8.ValidString(data), "%s: %q", format, data)
			}
		}
	})
}
