// Package input reads files and standard input: as text, and as records in JSON Lines, a JSON array or CSV.
package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Stdin is the file name that means standard input.
const Stdin = "-"

// MaxBytes limits a file that is read whole, and one record of a file that is streamed. It is the
// broker's default limit for a request.
const MaxBytes = 64 << 20

const byteOrderMark = "\uFEFF"

// ErrEncoding means that the input is not text in the encoding that it was read in.
var ErrEncoding = errors.New("the text is not valid UTF-8")

var errNUL = fmt.Errorf("%w: it has NUL bytes, as a compressed file, a workbook or UTF-16 without a byte order mark has", ErrEncoding)

// Open opens the named file, or returns stdin for [Stdin]. It does not decode the bytes.
func Open(name string, stdin io.Reader) (io.ReadCloser, error) {
	if name == Stdin {
		return io.NopCloser(stdin), nil
	}
	return os.Open(name)
}

// ReadFile returns the text of the named file, or of stdin for [Stdin], in UTF-8 and without a byte
// order mark. Line ends stay as they are.
func ReadFile(name string, stdin io.Reader) ([]byte, error) {
	file, err := Open(name, stdin)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if name == Stdin {
		name = "standard input"
	}
	text, err := io.ReadAll(io.LimitReader(decode(file), MaxBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	case len(text) > MaxBytes:
		return nil, fmt.Errorf("%s has more than %d MiB", name, MaxBytes>>20)
	case bytes.IndexByte(text, 0) >= 0:
		return nil, fmt.Errorf("%s: %w; save it as UTF-8", name, errNUL)
	case !utf8.Valid(text):
		return nil, fmt.Errorf("%s, line %d: %w; save it as UTF-8", name, 1+linesBeforeInvalid(text), ErrEncoding)
	}
	return text, nil
}

// decode converts text with a byte order mark to UTF-8 without one, and passes other text through unchecked.
func decode(r io.Reader) io.Reader {
	source := bufio.NewReader(r)
	// BOMOverride waits for three bytes, which would hold back a first line such as "1\n" of a slow pipe.
	if first, err := source.Peek(1); errors.Is(err, io.EOF) {
		return bytes.NewReader(nil) // a terminal would wait for more input if it were read again
	} else if err == nil && first[0] < utf8.RuneSelf {
		return source
	}
	return transform.NewReader(source, unicode.BOMOverride(transform.Nop))
}

func linesBeforeInvalid(text []byte) (n int) {
	for line := range bytes.Lines(text) {
		if !utf8.Valid(line) {
			break
		}
		n++
	}
	return n
}
