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
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// delimiters are the separators that are detected. The first wins a tie.
const delimiters = ",;\t|"

var (
	errQuote = errors.New(`extraneous or missing " in a field; put the field in quotes, and double those inside it`)

	quotedPart = regexp.MustCompile(`"[^"]*"`)
	// valuePattern matches what is usual in a row and rare as the name of a column: a text with digits and no
	// letters, a time, a UUID, an address or a boolean.
	valuePattern = regexp.MustCompile(`(?i)^(\PL*\d\PL*|\d{4}-\d\d-\d\d[t ]\d.*|[\da-f]{8}-[\da-f-]{27}|\S+@\S+\.\S+|\w+://\S+|true|false)$`)
)

// csvReader turns each row into an object with the header's names. Fields stay strings unless their
// column is declared as JSON, because 007, 1.10 and 12,5 have no single reading as a number.
type csvReader struct {
	Options
	text      *lineReader
	buffer    bufio.Reader // for encoding/csv, which would allocate one for each row
	trimSpace bool
	header    row
	// detected says that nothing but a delimiter in the first line suggests that the text is CSV.
	detected bool
	hasRows  bool
	// empty counts the rows without a value, of which firstEmpty is the first line.
	empty, firstEmpty int
	warnedOfName      bool
}

type row struct {
	line   int
	text   string
	fields []string
}

// newCSVReader reads the header.
func newCSVReader(text *lineReader, options Options, detected bool) (*csvReader, error) {
	// Excel reads the delimiter from such a line.
	if hint, ok := strings.CutPrefix(strings.Trim(string(text.peekLine()), `" `), "sep="); ok && utf8.RuneCountInString(hint) == 1 {
		options.Delimiter = cmp.Or(options.Delimiter, []rune(hint)[0])
		_, _ = text.appendLine(nil) // the next read repeats an error
		if err := text.skipBlankLines(); err != nil {
			return nil, err
		}
	}
	unquoted := quotedPart.ReplaceAllString(string(text.peekLine()), `""`)
	c := &csvReader{Options: options, text: text, detected: detected}
	c.Delimiter = cmp.Or(c.Delimiter, detectDelimiter(unquoted))
	// The spaces after delimiters are layout if the header has them too, and otherwise data.
	c.trimSpace = c.Delimiter != '\t' && c.Delimiter != ' ' && strings.Contains(unquoted, string(c.Delimiter)+" ")

	var err error
	if c.header, err = c.readRow(); err == nil {
		err = c.checkHeader()
	} else if errors.Is(err, io.EOF) {
		return nil, err
	} else if detected {
		err = fmt.Errorf("neither JSON nor a header of CSV: %w", err)
	}
	if err != nil {
		return nil, &LineError{Line: c.header.line, Err: err}
	}
	return c, nil
}

// detectDelimiter returns the most frequent delimiter of the header. Names often contain commas in
// files with another delimiter, so a comma counts only if there is no semicolon or tab.
func detectDelimiter(header string) rune {
	if strings.ContainsAny(header, ";\t") {
		header = strings.ReplaceAll(header, ",", "")
	}
	return slices.MaxFunc([]rune(delimiters), func(a, b rune) int {
		return strings.Count(header, string(a)) - strings.Count(header, string(b))
	})
}

// checkHeader also trims the names.
func (c *csvReader) checkHeader() error {
	names := c.header.fields
	for i := range names {
		if names[i] = strings.TrimSpace(names[i]); names[i] != "" && slices.Contains(names[:i], names[i]) {
			return fmt.Errorf("the header has two columns named %q; the first line of CSV must give each column its own name", names[i])
		}
	}
	if strings.HasPrefix(names[0], "# ") || strings.HasPrefix(names[0], "```") {
		return fmt.Errorf("%q is not a header; remove the lines above the column names", names[0])
	} else if strings.Trim(strings.Join(names, ""), "0123456789+-.") == "" {
		return errors.New("the first line of CSV must name the columns, and this one has only numbers")
	}
	for _, name := range c.JSONColumns {
		if !slices.Contains(names, name) {
			return fmt.Errorf("the header has no column %q, only %q", name, names)
		}
	}
	if i := slices.IndexFunc(names, valuePattern.MatchString); i >= 0 {
		c.Warnf("line %d is read as the header, but %.40q looks like a value; if the line is a row, "+
			"it is not pushed and the messages have wrong keys, so put a line with the column names above it", c.header.line, names[i])
	}
	return nil
}

// readRow returns the next row that is not empty. Spreadsheets write an empty row as bare delimiters, whereas
// quotes below the header state a value.
func (c *csvReader) readRow() (row, error) {
	for {
		if err := c.text.startRecord(); err != nil {
			return row{line: c.text.line}, err
		}
		r, err := c.parseRow()
		if err != nil || slices.ContainsFunc(r.fields, hasText) || c.header.fields != nil && strings.Contains(r.text, `"`) {
			return r, err
		}
		// A blank line can be a row only if there is one column.
		if c.header.fields != nil && (len(r.fields) > 1 || len(c.header.fields) == 1) {
			c.empty, c.firstEmpty = c.empty+1, cmp.Or(c.firstEmpty, r.line)
		}
	}
}

// parseRow gives encoding/csv one row at a time, because it has no limit, and takes no lone CR for a line end.
func (c *csvReader) parseRow() (r row, err error) {
	r.line = c.text.line + 1
	text, err := c.text.appendLine(nil)
	quotes := bytes.Count(text, []byte(`"`))
	for err == nil && quotes%2 == 1 {
		before := len(text)
		text, err = c.text.appendLine(text)
		quotes += bytes.Count(text[before:], []byte(`"`))
	}
	switch r.text = strings.TrimRight(string(text), "\r\n"); {
	case len(r.text) > c.text.limit:
		return r, fmt.Errorf("%w; a quote may be left open", c.text.tooLong())
	case err != nil && !errors.Is(err, io.EOF):
		return r, err
	case r.text == "":
		return r, nil
	}
	// encoding/csv drops the CR of each CRLF, also within a field.
	c.buffer.Reset(strings.NewReader(strings.ReplaceAll(r.text, "\r\n", "\r\r\n")))
	parser := csv.NewReader(&c.buffer)
	parser.Comma, parser.TrimLeadingSpace = c.Delimiter, c.trimSpace
	if r.fields, err = parser.Read(); errors.Is(err, csv.ErrQuote) || errors.Is(err, csv.ErrBareQuote) {
		return r, errQuote
	}
	return r, err
}

func (c *csvReader) next() (Record, error) {
	r, err := c.readRow()
	if errors.Is(err, io.EOF) {
		if c.empty > 0 {
			c.Warnf(`rows without a value are not pushed: %d, the first on line %d; to push one, write a field of it as ""`, c.empty, c.firstEmpty)
		}
		switch {
		case c.hasRows:
		case c.detected:
			err = &LineError{Line: c.header.line, Err: errors.New("not valid JSON, and no rows follow that would make it a header of CSV")}
		case !slices.ContainsFunc(c.header.fields, valuePattern.MatchString): // checkHeader has warned of those
			c.Warnf("line %d is read as the header, and no rows follow it", c.header.line)
		}
		return Record{}, err
	}
	c.hasRows = true
	// After a wrong quote in several lines, the start of the next row is unknown.
	skippable := err == nil || errors.Is(err, errQuote) && c.text.line == r.line
	var data []byte
	if err = cmp.Or(err, c.checkRow(r)); err == nil {
		data, err = c.object(r.fields)
	}
	if err != nil {
		return Record{}, &LineError{Line: r.line, Skippable: skippable, Err: err}
	}
	return Record{Line: r.line, Data: data}, nil
}

// checkRow never takes a row for another header. An exact copy of the header, as where files were joined, is as likely
// a mistake as data, so the user must decide.
func (c *csvReader) checkRow(r row) error {
	names := c.header.fields
	// Empty fields after the last named column come from delimiters at the end of lines.
	shared := min(len(r.fields), len(names))
	switch {
	case slices.ContainsFunc(r.fields[shared:], hasText) || slices.ContainsFunc(names[shared:], hasText):
		return fmt.Errorf("the row has %d fields, and the header on line %d has %d", len(r.fields), c.header.line, len(names))
	case len(names) == 1 && c.Delimiter == ',' && strings.ContainsAny(r.text, ";\t") && r.text[0] != '"':
		return fmt.Errorf("the row has a delimiter, and the header on line %d has none; remove a title above the header, or quote the field", c.header.line)
	case r.text == c.header.text:
		return fmt.Errorf("the row repeats the header on line %d; remove it or, if it is data, quote it differently", c.header.line)
	}
	for i, name := range names[:shared] {
		// The first field is enough to notice a header with another order.
		if name != "" && !c.warnedOfName && (strings.EqualFold(name, strings.TrimSpace(r.fields[i])) || strings.EqualFold(name, strings.TrimSpace(r.fields[0]))) {
			c.warnedOfName = true
			c.Warnf("line %d is pushed, but its value %.40q is also the name of a column; check that line %d is a header and this line is not", r.line, name, c.header.line)
		}
	}
	return nil
}

// object keeps the order of the columns, which a map would not.
func (c *csvReader) object(fields []string) ([]byte, error) {
	data := bytes.NewBufferString("{")
	encoder := json.NewEncoder(data)
	encoder.SetEscapeHTML(false)
	write := func(value any, end byte) error {
		err := encoder.Encode(value)
		data.Bytes()[data.Len()-1] = end // in place of the encoder's line feed
		return err
	}
	for i, name := range c.header.fields[:min(len(fields), len(c.header.fields))] {
		var value any = fields[i]
		switch {
		case name == "" && hasText(fields[i]):
			return nil, fmt.Errorf("column %d has a value, and no name in the header on line %d; name it, or remove the lines above the column names",
				i+1, c.header.line)
		case name == "":
			continue
		case slices.Contains(c.JSONColumns, name):
			value = json.RawMessage(cmp.Or(strings.TrimSpace(fields[i]), "null"))
		}
		if cmp.Or(write(name, ':'), write(value, ',')) != nil {
			return nil, fmt.Errorf("column %q: %.40q is not valid JSON; write a number as -1234.5, with the digits 0 to 9 and no thousands "+
				"separator, or do not declare the column as JSON", name, fields[i])
		}
	}
	return append(data.Bytes()[:data.Len()-1], '}'), nil
}
