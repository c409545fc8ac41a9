package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

var errQuote = errors.New(`extraneous or missing " in a field; put the field in quotes, and double those inside it`)

// rowScanner splits CSV into rows. encoding/csv would change the line ends within a field, and it
// accepts the quote of 27" only together with unclosed quotes, which hide all later rows.
type rowScanner struct {
	text      *lineReader
	delimiter []byte
	// trimSpace drops the spaces at the start of a field.
	trimSpace bool
	limit     int
	// indent is the start of the next row, which was consumed before the format was known.
	indent []byte
	// size counts the bytes of the current row.
	size int
}

type row struct {
	line   int
	fields []string
	// quoted says for each field whether it was in quotes.
	quoted []bool
}

// next returns the next row, which may be blank, or io.EOF.
func (s *rowScanner) next() (row, error) {
	if s.text.afterCR {
		s.skip([]byte("\n"))
	}
	s.skip([]byte(byteOrderMark)) // one remains at the start of each file that was appended
	r := row{line: s.text.line}
	if _, err := s.text.Peek(1); errors.Is(err, io.EOF) {
		return r, io.EOF
	}
	s.size = 0
	var fault error
	for more := true; more; {
		field, quoted, err := s.field()
		switch {
		case errors.Is(err, errQuote):
			fault = err
		case err != nil:
			return r, &LineError{Line: r.line, Err: err}
		case !utf8.Valid(field):
			fault = errUTF8
		}
		r.fields, r.quoted = append(r.fields, string(field)), append(r.quoted, quoted)
		more = s.skip(s.delimiter)
	}
	oneLine := s.text.line == r.line
	_, _ = s.text.ReadByte() // the line end, unless the text ends here
	if fault != nil {
		return r, &LineError{Line: r.line, Skippable: oneLine || errors.Is(fault, errUTF8), Err: fault}
	}
	return r, nil
}

// field reads up to the next delimiter or line end that is not in quotes.
func (s *rowScanner) field() (field []byte, quoted bool, err error) {
	for s.trimSpace && s.size <= s.limit && (s.at([]byte(" ")) || s.at([]byte("\t"))) {
		s.take()
	}
	if quoted = s.skip([]byte(`"`)); quoted {
		if field, err = s.quotedText(); err != nil {
			return nil, true, err
		}
	}
	rest, err := s.plainText()
	switch trimmed := bytes.TrimSpace(rest); {
	case err != nil:
		return nil, quoted, err
	case quoted && len(trimmed) > 0, bytes.HasPrefix(trimmed, []byte(`"`)):
		return nil, quoted, errQuote
	case quoted:
		return field, true, nil
	}
	return rest, false, nil
}

func (s *rowScanner) quotedText() (text []byte, _ error) {
	for {
		b, err := s.peek()
		if errors.Is(err, io.EOF) {
			return nil, errQuote
		} else if err != nil {
			return nil, err
		}
		if s.take(); b == '"' && !s.skip([]byte(`"`)) {
			return text, nil
		}
		text = append(text, b)
	}
}

func (s *rowScanner) plainText() (text []byte, _ error) {
	for {
		b, err := s.peek()
		if errors.Is(err, io.EOF) || isLineEnd(b) || b == s.delimiter[0] && s.at(s.delimiter) {
			return text, nil
		} else if err != nil {
			return nil, err
		}
		s.take()
		text = append(text, b)
	}
}

// peek returns the next byte. It fails when the row has grown too long.
func (s *rowScanner) peek() (byte, error) {
	if s.size > s.limit {
		return 0, fmt.Errorf("%w; a quote may be left open", tooLong(s.limit))
	}
	if len(s.indent) > 0 {
		return s.indent[0], nil
	}
	next, err := s.text.Peek(1)
	if err != nil {
		return 0, err
	}
	return next[0], nil
}

// take consumes a byte that peek or at has seen.
func (s *rowScanner) take() {
	if s.size++; len(s.indent) > 0 {
		s.indent = s.indent[1:]
		return
	}
	_, _ = s.text.ReadByte() // the byte is buffered
}

// at reports whether the text continues with prefix. It waits for no byte after one that differs.
func (s *rowScanner) at(prefix []byte) bool {
	if len(s.indent) > 0 {
		return bytes.HasPrefix(s.indent, prefix)
	}
	for i, b := range prefix {
		if next, err := s.text.Peek(i + 1); err != nil || next[i] != b {
			return false
		}
	}
	return true
}

// skip consumes prefix if the text continues with it.
func (s *rowScanner) skip(prefix []byte) bool {
	if !s.at(prefix) {
		return false
	}
	for range prefix {
		s.take()
	}
	return true
}
