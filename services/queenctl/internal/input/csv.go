package input

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// delimiters are the separators that are detected. The first wins a tie.
const delimiters = ",;\t|"

// csvReader turns each row into an object with the header's names. Fields stay strings unless their
// column is declared as JSON, because 007, 1.10 and 12,5 have no single reading as a number.
type csvReader struct {
	rows   *csv.Reader
	source *rowLimiter
	// linesBefore is the number of lines before those that rows counts.
	linesBefore int
	columns     []column
	headerLine  int
	// needsRow is set while nothing but a delimiter in one line suggests that the text is CSV.
	needsRow bool
}

type column struct {
	name   string
	key    []byte // the name as a JSON string
	isJSON bool
}

// newCSVReader reads the header, which starts on the given line after the indent.
func newCSVReader(text *bufio.Reader, line int, indent []byte, options Options, detected bool) (*csvReader, error) {
	first := string(indent) + string(peekLine(text))
	delimiter := options.Delimiter
	// Excel reads the delimiter from such a line.
	if hint, ok := strings.CutPrefix(strings.Trim(first, `" `), "sep="); ok && utf8.RuneCountInString(hint) == 1 {
		if delimiter == 0 {
			delimiter, _ = utf8.DecodeRuneInString(hint)
		}
		_, _ = text.Discard(len(first) - len(indent) + 1) // the next read repeats an error
		line, indent, first = line+1, nil, string(peekLine(text))
	}
	if delimiter == 0 {
		delimiter = detectDelimiter(first)
	}
	c := &csvReader{linesBefore: line - 1, needsRow: detected}
	c.source = &rowLimiter{text: text, limit: options.MaxRecordBytes}
	c.rows = csv.NewReader(io.MultiReader(bytes.NewReader(indent), c.source))
	c.rows.Comma, c.rows.FieldsPerRecord, c.rows.ReuseRecord = delimiter, -1, true
	// The spaces after delimiters are layout if the header has them too, and otherwise data.
	c.rows.TrimLeadingSpace = delimiter != '\t' && delimiter != ' ' && strings.Contains(unquoted(first), string(delimiter)+" ")

	names, line, err := c.readRow()
	if lineError, ok := errors.AsType[*LineError](err); ok {
		lineError.Skippable = false
		if detected {
			lineError.Err = fmt.Errorf("neither JSON nor a header of CSV: %w", lineError.Err)
		}
	}
	if err != nil {
		return nil, err
	}
	c.headerLine = line
	if err := c.setColumns(names, options.JSONColumns); err != nil {
		return nil, &LineError{Line: line, Err: err}
	}
	return c, nil
}

// detectDelimiter returns the most frequent delimiter of the header. Names often contain commas in
// files with another delimiter, so a comma counts only if there is no semicolon or tab.
func detectDelimiter(header string) rune {
	header = unquoted(header)
	if strings.ContainsAny(header, ";\t") {
		header = strings.ReplaceAll(header, ",", "")
	}
	return slices.MaxFunc([]rune(delimiters), func(a, b rune) int {
		return strings.Count(header, string(a)) - strings.Count(header, string(b))
	})
}

// unquoted returns the line with the text between quotes left out.
func unquoted(line string) string {
	parts := strings.Split(line, `"`)
	for i := 1; i < len(parts); i += 2 {
		parts[i] = ""
	}
	return strings.Join(parts, `"`)
}

func (c *csvReader) setColumns(names, jsonColumns []string) error {
	first := strings.TrimSpace(names[0])
	if strings.HasPrefix(first, "# ") || strings.HasPrefix(first, "```") {
		return fmt.Errorf("%q is not a header; remove the lines above the column names", first)
	}
	seen, onlyNumbers := map[string]int{}, true
	for i, name := range names {
		name = strings.TrimSpace(name)
		if _, repeated := seen[name]; repeated && name != "" {
			return fmt.Errorf("the header has two columns named %q", name)
		}
		seen[name] = i
		onlyNumbers = onlyNumbers && strings.Trim(name, "0123456789+-.") == ""
		c.columns = append(c.columns, column{name: name, key: appendString(nil, name)})
	}
	if onlyNumbers {
		return errors.New("the first line of CSV must name the columns, and this one has only numbers")
	}
	for _, name := range jsonColumns {
		i, ok := seen[strings.TrimSpace(name)]
		if !ok {
			return fmt.Errorf("the header has no column %q, only %q", name, names)
		}
		c.columns[i].isJSON = true
	}
	return nil
}

// readRow returns the next row that is not blank, and its line.
func (c *csvReader) readRow() ([]string, int, error) {
	for {
		c.source.startRow()
		fields, err := c.rows.Read()
		if parse, ok := errors.AsType[*csv.ParseError](err); ok && c.source.err == nil {
			return nil, 0, &LineError{
				Line: c.linesBefore + parse.StartLine, Skippable: parse.StartLine == parse.Line,
				Err: fmt.Errorf("%w; put a field with quotes in quotes, and double those inside it", parse.Err),
			}
		}
		if errors.Is(err, io.EOF) {
			return nil, 0, io.EOF
		} else if err != nil {
			return nil, 0, &LineError{Line: c.linesBefore + c.source.rowLine + 1, Err: cmp.Or(c.source.err, err)}
		}
		line, _ := c.rows.FieldPos(0)
		line += c.linesBefore
		if slices.ContainsFunc(fields, func(field string) bool { return !utf8.ValidString(field) }) {
			return nil, 0, &LineError{Line: line, Skippable: true, Err: errUTF8}
		}
		if slices.ContainsFunc(fields, hasText) {
			return fields, line, nil
		}
	}
}

func hasText(field string) bool { return strings.TrimSpace(field) != "" }

func (c *csvReader) next() (Record, error) {
	fields, line, err := c.readRow()
	if errors.Is(err, io.EOF) && c.needsRow {
		return Record{}, &LineError{Line: c.headerLine, Err: errors.New("not valid JSON, and no rows follow that would make it a header of CSV")}
	} else if err != nil {
		return Record{}, err
	}
	c.needsRow = false
	data, err := c.object(fields)
	if err != nil {
		return Record{}, &LineError{Line: line, Skippable: true, Err: err}
	}
	return Record{Line: line, Data: data}, nil
}

func (c *csvReader) object(fields []string) ([]byte, error) {
	// Empty fields after the last named column come from delimiters at the end of lines.
	shared := min(len(fields), len(c.columns))
	if slices.ContainsFunc(fields[shared:], hasText) || slices.ContainsFunc(c.columns[shared:], func(c column) bool { return c.name != "" }) {
		return nil, fmt.Errorf("the row has %d fields, and the header on line %d has %d", len(fields), c.headerLine, len(c.columns))
	}
	if len(c.columns) == 1 && c.rows.Comma == ',' && strings.ContainsAny(fields[0], ";\t") && c.source.rowStart != '"' {
		return nil, fmt.Errorf("the row has a delimiter, and the header on line %d has none; remove a title above the header, or quote the field", c.headerLine)
	}
	data := []byte{'{'}
	for i, column := range c.columns[:shared] {
		field := fields[i]
		if column.name == "" {
			if hasText(field) {
				return nil, fmt.Errorf("column %d has a value, and no name in the header on line %d", i+1, c.headerLine)
			}
			continue
		}
		if len(data) > 1 {
			data = append(data, ',')
		}
		data = append(append(data, column.key...), ':')
		switch {
		case !column.isJSON:
			data = appendString(data, field)
		case !hasText(field):
			data = append(data, "null"...)
		default:
			buffer := bytes.NewBuffer(data)
			if err := json.Compact(buffer, []byte(field)); err != nil {
				return nil, fmt.Errorf("column %q: %.40q is not valid JSON: %w", column.name, field, err)
			}
			data = buffer.Bytes()
		}
	}
	return append(data, '}'), nil
}

func appendString(data []byte, s string) []byte {
	buffer := bytes.NewBuffer(data)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(s) // a string always encodes
	return buffer.Bytes()[:buffer.Len()-1]
}

// rowLimiter fails when one row grows too long, as it does after an unclosed quote. It passes on one
// line at a time, so that the csv.Reader buffers nothing of the next row.
type rowLimiter struct {
	text  *bufio.Reader
	limit int
	// size counts the bytes of the current row, whose first is rowStart.
	size     int
	rowStart byte
	// lines counts the lines passed on, and rowLine those before the current row.
	lines, rowLine int
	err            error
}

func (l *rowLimiter) startRow() { l.size, l.rowLine = 0, l.lines }

func (l *rowLimiter) Read(p []byte) (int, error) {
	if _, err := l.text.Peek(1); err != nil {
		if !errors.Is(err, io.EOF) {
			l.err = err
		}
		return 0, err
	}
	chunk, _ := l.text.Peek(min(len(p), l.text.Buffered()))
	content, _, endsLine := bytes.Cut(chunk, []byte("\n"))
	if l.size+len(content) > l.limit {
		l.err = fmt.Errorf("%w; a quote may be left open", tooLong(l.limit))
		return 0, l.err
	}
	if l.size == 0 {
		l.rowStart = chunk[0]
	}
	if endsLine {
		chunk = chunk[:len(content)+1]
		l.lines++
	}
	if l.size == 0 && len(content) == 0 {
		l.rowLine = l.lines
	} else {
		l.size += len(chunk)
	}
	return l.text.Discard(copy(p, chunk))
}
