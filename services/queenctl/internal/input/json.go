package input

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

// jsonScanner finds where the values of a text end, and leaves checking them to encoding/json. A
// json.Decoder would not count lines, limit a value, or go on after a bad line.
type jsonScanner struct {
	text  *lineReader
	limit int
	// indent is the white space that skipSpace last passed on the current line.
	indent []byte
	// items counts the items of the array that were read.
	items int
}

// maxIndent bounds jsonScanner.indent.
const maxIndent = 1024

// skipSpace returns the next byte that is not white space, without consuming it. It also skips byte
// order marks, which remain in the middle when files are joined.
func (s *jsonScanner) skipSpace() (byte, error) {
	s.indent = s.indent[:0]
	for {
		next, err := s.text.Peek(1)
		if err != nil {
			return 0, err
		}
		b, size := next[0], 1
		switch {
		case isLineEnd(b):
			s.indent = s.indent[:0]
		case isSpace(b):
			s.indent = append(s.indent[:min(len(s.indent), maxIndent)], b)
		case b != byteOrderMark[0]:
			return b, nil
		default:
			if mark, _ := s.text.Peek(len(byteOrderMark)); string(mark) != byteOrderMark {
				return b, nil
			}
			size = len(byteOrderMark)
		}
		for range size {
			_, _ = s.text.ReadByte() // the bytes are buffered
		}
	}
}

// readError gives the line to an error of the text, other than its end.
func (s *jsonScanner) readError(err error) error {
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	return &LineError{Line: s.text.line, Err: err}
}

// nextLine returns the next value of JSON Lines. An indented value may span lines, as jq prints it.
func (s *jsonScanner) nextLine() (Record, error) {
	if _, err := s.skipSpace(); err != nil {
		return Record{}, s.readError(err)
	}
	return s.value(false)
}

// nextItem returns the next item of the array that the text consists of.
func (s *jsonScanner) nextItem() (Record, error) {
	b, err := s.expectMore()
	switch {
	case err != nil:
		return Record{}, err
	case s.items == 0 && b != '[':
		return Record{}, s.fault("a JSON array starts with \"[\"; one value per line is the format jsonl")
	case s.items > 0 && b == ']':
		return Record{}, s.endArray()
	case s.items > 0 && b != ',':
		return Record{}, s.fault("expected \",\" or \"]\" after item %d of the array", s.items)
	}
	_, _ = s.text.ReadByte() // the byte is buffered
	if b, err = s.expectMore(); err != nil {
		return Record{}, err
	} else if b == ']' && s.items == 0 {
		return Record{}, s.endArray()
	} else if b == ']' || b == ',' {
		return Record{}, s.fault("the array has a comma too many after item %d", s.items)
	}
	s.items++
	return s.value(true)
}

func (s *jsonScanner) expectMore() (byte, error) {
	b, err := s.skipSpace()
	if errors.Is(err, io.EOF) {
		return 0, s.fault("the array has no closing \"]\"")
	} else if err != nil {
		return 0, s.readError(err)
	}
	return b, nil
}

func (s *jsonScanner) endArray() error {
	_, _ = s.text.ReadByte() // the byte is buffered
	if _, err := s.skipSpace(); err != nil {
		return s.readError(err)
	}
	return s.fault("text follows the end of the array; one array per line is the format jsonl")
}

func (s *jsonScanner) fault(format string, args ...any) error {
	return &LineError{Line: s.text.line, Err: fmt.Errorf(format, args...)}
}

// value reads and checks the value that starts at the next byte.
func (s *jsonScanner) value(inArray bool) (Record, error) {
	first := s.text.line
	data, complete, err := s.scan(inArray)
	if err != nil {
		return Record{}, s.readError(err)
	}
	data = bytes.TrimRight(data, " \t\n")
	oneLine := bytes.IndexByte(data, '\n') < 0
	fault := func(line int, err error) (Record, error) {
		if line != first {
			err = fmt.Errorf("%w, in the value that starts on line %d", err, first)
		}
		if inArray {
			err = fmt.Errorf("item %d of the array: %w", s.items, err)
		}
		return Record{}, &LineError{Line: line, Start: first, Skippable: complete && oneLine && !inArray, Err: err}
	}
	if !json.Valid(data) {
		// An unclosed bracket makes a value too long as well, and its syntax error says more.
		syntax, _ := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(json.RawMessage)))
		if syntax != nil && (complete || int(syntax.Offset) < len(data)) {
			return fault(first+bytes.Count(data[:syntax.Offset], []byte("\n")), fmt.Errorf("not valid JSON: %w", syntax))
		}
	}
	if !complete {
		return fault(first, tooLong(s.limit))
	}
	if !utf8.Valid(data) {
		return fault(first+linesBeforeInvalid(data), errUTF8)
	}
	if !oneLine {
		var compact bytes.Buffer
		if err := json.Compact(&compact, data); err != nil {
			return fault(first, err)
		}
		data = compact.Bytes()
	}
	return Record{Line: first, Data: data}, nil
}

// scan consumes the text of one value, valid or not. It is not complete if the limit cut it off.
func (s *jsonScanner) scan(inArray bool) (data []byte, complete bool, err error) {
	var depth int
	var inString, escaped bool
	for {
		afterCR := s.text.afterCR
		b, err := s.text.ReadByte()
		if errors.Is(err, io.EOF) {
			return data, true, nil
		} else if err != nil {
			return nil, false, err
		}
		switch {
		case b == '\n' && afterCR:
			continue
		case isLineEnd(b):
			b = '\n'
			if inString || depth <= 0 || !inArray && !s.continuesValue() {
				return data, true, nil
			}
		case escaped:
			escaped = false
		case inString:
			inString, escaped = b != '"', b == '\\'
		case b == '"':
			inString = true
		case inArray && depth <= 0 && (b == ',' || b == ']'):
			return data, true, s.text.UnreadByte()
		case b == '{' || b == '[':
			depth++
		case b == '}' || b == ']':
			depth--
		}
		if len(data) == s.limit {
			return data, false, nil
		}
		data = append(data, b)
	}
}

// continuesValue reports whether the next line can belong to an unclosed value. One that opens a
// value without indentation is the next record, so a line that was cut off is a fault of its own.
func (s *jsonScanner) continuesValue() bool {
	next, err := s.text.Peek(1)
	if err == nil && s.text.afterCR && next[0] == '\n' {
		next, err = s.text.Peek(2)
	}
	return err != nil || !bytes.ContainsAny(next, "{[")
}
