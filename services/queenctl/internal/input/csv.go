package input

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// delimiters are the separators that are detected. The first wins a tie.
const delimiters = ",;\t|"

// csvReader turns each row into an object with the header's names. Fields stay strings unless their
// column is declared as JSON, because 007, 1.10 and 12,5 have no single reading as a number.
type csvReader struct {
	rows       *rowScanner
	columns    []column
	header     row
	headerLine int
	// detected says that nothing but a delimiter in the first line suggested that the text is CSV.
	detected bool
	hasRows  bool
	// empty counts the rows without a value, of which firstEmpty is the first line.
	empty, firstEmpty int
	warnf             func(format string, args ...any)
	warned            []string
}

type column struct {
	name   string
	key    []byte // the name as a JSON string
	isJSON bool
}

func (c column) named() bool { return c.name != "" }

func (c column) isNamed(field string) bool {
	return c.named() && strings.EqualFold(c.name, strings.TrimSpace(field))
}

// newCSVReader reads the header, whose indent has been consumed.
func newCSVReader(text *lineReader, indent []byte, options Options, detected bool) (*csvReader, error) {
	first := string(indent) + string(peekLine(text.Reader))
	delimiter := options.Delimiter
	// Excel reads the delimiter from such a line.
	if hint, ok := strings.CutPrefix(strings.Trim(first, `" `), "sep="); ok && utf8.RuneCountInString(hint) == 1 {
		if delimiter == 0 {
			delimiter, _ = utf8.DecodeRuneInString(hint)
		}
		for range len(first) - len(indent) + 1 {
			_, _ = text.ReadByte() // the next read repeats an error
		}
		if next, _ := text.Peek(1); string(next) == "\n" {
			_, _ = text.ReadByte() // the byte is buffered
		}
		indent, first = nil, string(peekLine(text.Reader))
	}
	if delimiter == 0 {
		delimiter = detectDelimiter(first)
	}
	c := &csvReader{detected: detected, warnf: options.Warnf}
	c.rows = &rowScanner{text: text, indent: indent, delimiter: []byte(string(delimiter)), limit: options.MaxRecordBytes}
	// The spaces after delimiters are layout if the header has them too, and otherwise data.
	c.rows.trimSpace = delimiter != '\t' && delimiter != ' ' && strings.Contains(unquoted(first), string(delimiter)+" ")

	header, err := c.readRow()
	for i, name := range header.fields {
		// Lines of a log or of damaged JSON would otherwise pass as CSV.
		if !header.quoted[i] && unquoted(name) != name {
			err = &LineError{Line: header.line, Err: errQuote}
		}
	}
	if lineError, ok := errors.AsType[*LineError](err); ok {
		lineError.Skippable = false
		if detected {
			lineError.Err = fmt.Errorf("neither JSON nor a header of CSV: %w", lineError.Err)
		}
	}
	if err != nil {
		return nil, err
	}
	c.header, c.headerLine = row{fields: slices.Clone(header.fields), quoted: slices.Clone(header.quoted)}, header.line
	if err := c.setColumns(header.fields, options.JSONColumns); err != nil {
		return nil, &LineError{Line: header.line, Err: err}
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

// quotedPart does not start after a letter or a digit, where a quote is an inch mark.
var quotedPart = regexp.MustCompile(`(^|[^\pL\d])("[^"]*")+`)

// unquoted returns the line with the text between quotes left out.
func unquoted(line string) string { return quotedPart.ReplaceAllString(line, `$1""`) }

func (c *csvReader) setColumns(names, jsonColumns []string) error {
	first := strings.TrimSpace(names[0])
	if strings.HasPrefix(first, "# ") || strings.HasPrefix(first, "```") {
		return fmt.Errorf("%q is not a header; remove the lines above the column names", first)
	}
	seen, onlyNumbers := map[string]int{}, true
	for i, name := range names {
		name = strings.TrimSpace(name)
		if _, repeated := seen[name]; repeated && name != "" {
			return fmt.Errorf("the header has two columns named %q; the first line of CSV must give each column its own name", name)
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

// readRow returns the next row that is not empty. Spreadsheets write an empty row as bare delimiters, whereas
// quotes below the header state a value.
func (c *csvReader) readRow() (row, error) {
	for {
		r, err := c.rows.next()
		if errors.Is(err, io.EOF) && c.empty > 0 {
			c.warnOnce(`rows without a value are not pushed: %d, the first on line %d; to push one, write a field of it as ""`, c.empty, c.firstEmpty)
		}
		if err != nil || slices.ContainsFunc(r.fields, hasText) || c.columns != nil && slices.Contains(r.quoted, true) {
			return r, err
		}
		// A blank line can be a row only if there is one column.
		if c.columns != nil && (len(r.fields) > 1 || len(c.columns) == 1) {
			c.empty, c.firstEmpty = c.empty+1, cmp.Or(c.firstEmpty, r.line)
		}
	}
}

func hasText(field string) bool { return strings.TrimSpace(field) != "" }

func (c *csvReader) next() (Record, error) {
	r, err := c.readRow()
	if !c.hasRows {
		if errors.Is(err, io.EOF) && c.detected {
			return Record{}, &LineError{Line: c.headerLine, Err: errors.New("not valid JSON, and no rows follow that would make it a header of CSV")}
		}
		c.checkHeader(r.fields)
	}
	if err != nil {
		return Record{}, err
	}
	c.hasRows = true
	data, err := c.object(r)
	if err = cmp.Or(err, c.checkRow(r)); err != nil {
		return Record{}, &LineError{Line: r.line, Skippable: true, Err: err}
	}
	return Record{Line: r.line, Data: data}, nil
}

func (c *csvReader) object(r row) ([]byte, error) {
	fields := r.fields
	// Empty fields after the last named column come from delimiters at the end of lines.
	shared := min(len(fields), len(c.columns))
	if slices.ContainsFunc(fields[shared:], hasText) || slices.ContainsFunc(c.columns[shared:], column.named) {
		return nil, fmt.Errorf("the row has %d fields, and the header on line %d has %d", len(fields), c.headerLine, len(c.columns))
	}
	if len(c.columns) == 1 && c.rows.delimiter[0] == ',' && strings.ContainsAny(fields[0], ";\t") && !r.quoted[0] {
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
