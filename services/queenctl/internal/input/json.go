package input

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// excerptBytes is how much text an error shows around a fault.
const excerptBytes = 24

// nextLine returns the next value of JSON Lines. An indented value may span lines, as jq prints it.
func (r *Reader) nextLine() (Record, error) {
	if err := r.text.skipBlankLines(); err != nil {
		return Record{}, err
	}
	first := r.text.line + 1
	decoder := json.NewDecoder(valueReader{r.text, first})
	var data json.RawMessage
	err := decoder.Decode(&data)
	rest, _ := io.ReadAll(decoder.Buffered())
	if !r.text.atLineEnd() {
		rest, _ = r.text.appendLine(rest) // the next record repeats an error
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		// The decoder has consumed nothing, and its message shows only one byte.
		near := bytes.ToValidUTF8(rest[min(max(int(syntax.Offset)-excerptBytes/2, 0), len(rest)):], nil)
		err = fmt.Errorf("near %.*q: %w", excerptBytes, bytes.TrimSpace(near), err)
	} else if rest = bytes.TrimSpace(rest); err == nil && len(rest) > 0 {
		err = fmt.Errorf("not valid JSON: %.20q follows the value", rest)
	}
	record, fault := r.jsonRecord(first, data, err)
	if fault != nil {
		fault.Skippable = r.text.line == first && r.text.atLineEnd()
		return Record{}, fault
	}
	return record, nil
}

// valueReader reads the lines of one value. A later line that opens a value without indentation is the next
// record, so a line that was cut off is a fault of its own.
type valueReader struct {
	*lineReader
	first int
}

// Read implements io.Reader.
func (v valueReader) Read(p []byte) (int, error) {
	if next := v.peek(1); v.line >= v.first && v.atLineEnd() && len(next) > 0 && (next[0] == '{' || next[0] == '[') {
		return 0, io.EOF
	}
	return v.lineReader.Read(p)
}

// arrayItems returns the function that reads the next item of the array that the text consists of.
func (r *Reader) arrayItems() (func() (Record, error), error) {
	decoder, items := json.NewDecoder(r.text), 0
	if token, _ := decoder.Token(); token != json.Delim('[') {
		return nil, errors.New(`a JSON array starts with "["; one value per line is the format jsonl`)
	}
	return func() (Record, error) {
		if r.text.size = 0; !decoder.More() {
			if token, _ := decoder.Token(); token != json.Delim(']') {
				return Record{}, errors.New(`the array has no closing "]"`)
			} else if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
				return Record{}, errors.New("text follows the end of the array; one array per line is the format jsonl")
			}
			return Record{}, io.EOF
		}
		items++
		var data json.RawMessage
		err := decoder.Decode(&data)
		record, fault := r.jsonRecord(r.text.line-lineEnds(string(data)), data, err)
		if fault != nil {
			fault.Start, fault.Err = 0, fmt.Errorf("item %d of the array: %w", items, fault.Err)
			return Record{}, fault
		}
		return record, nil
	}, nil
}

func lineEnds(text string) int {
	return strings.Count(text, "\n") + strings.Count(text, "\r") - strings.Count(text, "\r\n")
}

// jsonRecord checks what a decoder has returned for the value that starts on the first line.
func (r *Reader) jsonRecord(first int, data []byte, err error) (Record, *LineError) {
	line := r.text.line
	_, syntax := errors.AsType[*json.SyntaxError](err)
	switch {
	case syntax:
		err = fmt.Errorf("not valid JSON: %w; JSON has no NaN, Infinity, comments, trailing commas or Markdown fences", err)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		err = errors.New("not valid JSON: the value is cut off")
	case err != nil:
	case len(data) > r.text.limit:
		err = r.text.tooLong()
	case line > first:
		var compact bytes.Buffer
		err = json.Compact(&compact, data)
		data = compact.Bytes()
	}
	if err == nil {
		return Record{Line: first, Data: data}, nil
	} else if line > first {
		err = fmt.Errorf("%w, in the value that starts on line %d", err, first)
	}
	return Record{}, &LineError{Line: line, Start: first, Err: err}
}
