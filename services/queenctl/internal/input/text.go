// Package input reads files and standard input as people save them: as text in any common
// encoding, and as records in JSON Lines, a JSON array or CSV.
package input

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"
)

// Stdin is the file name that means standard input.
const Stdin = "-"

// MaxBytes limits a file that is read whole, and one record of a file that is streamed. It is the
// broker's default limit for a request.
const MaxBytes = 64 << 20

var (
	errUTF8  = errors.New("the text is not valid UTF-8")
	errUTF16 = errors.New("the text is not valid UTF-16")
)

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
	text, err := io.ReadAll(io.LimitReader(Text(file), MaxBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	case len(text) > MaxBytes:
		return nil, fmt.Errorf("%s has more than %d MiB", name, MaxBytes>>20)
	case !utf8.Valid(text):
		return nil, fmt.Errorf("%s, line %d: %w; save it as UTF-8", name, 1+linesBeforeInvalid(text), errUTF8)
	}
	return text, nil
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

// Text returns the text of r in UTF-8, without a byte order mark. It recognizes UTF-16 with or
// without a mark, and passes all else through unchecked. It never waits for more than it needs, so a
// line of a slow pipe is available at once.
func Text(r io.Reader) io.Reader { return &textReader{source: bufio.NewReader(r)} }

type textReader struct {
	source  *bufio.Reader
	decoded io.Reader
}

func (t *textReader) Read(p []byte) (int, error) {
	if t.decoded == nil {
		var err error
		if t.decoded, err = decode(t.source); err != nil {
			return 0, err
		}
	}
	return t.decoded.Read(p)
}

const byteOrderMark = "\uFEFF"

func decode(source *bufio.Reader) (io.Reader, error) {
	start, err := source.Peek(2)
	if errors.Is(err, io.EOF) {
		// A terminal would wait for more input if it were read again.
		return bytes.NewReader(start), nil
	} else if err != nil {
		return nil, err
	}
	if string(start) == byteOrderMark[:2] {
		_, _ = source.Peek(len(byteOrderMark)) // a text that ends here is reported as invalid later
	}
	start, _ = source.Peek(source.Buffered())
	skip := func(mark string) bool {
		found := bytes.HasPrefix(start, []byte(mark))
		if found {
			_, _ = source.Discard(len(mark)) // the mark is buffered
		}
		return found
	}
	for _, other := range []struct{ mark, kind string }{
		{"\xff\xfe\x00\x00", "UTF-32; save it as UTF-8"},
		{"\x00\x00\xfe\xff", "UTF-32; save it as UTF-8"},
		{"\x1f\x8b", "compressed with gzip; pipe it through gunzip"},
		{"PK\x03\x04", "a ZIP archive or a workbook; unpack it, or save it as CSV"},
	} {
		if skip(other.mark) {
			return nil, errors.New("the input is " + other.kind)
		}
	}
	var order binary.ByteOrder
	switch {
	case skip(byteOrderMark):
	case skip("\xff\xfe"):
		order = binary.LittleEndian
	case skip("\xfe\xff"):
		order = binary.BigEndian
	default:
		order = guessUTF16(start)
	}
	if order == nil {
		return source, nil
	}
	return &utf16Reader{source: source, order: order}, nil
}

// guessUTF16 returns the byte order of UTF-16 without a mark, or nil. Punctuation, digits and line
// ends have a zero byte in UTF-16, mostly on the same side, while other text has next to none.
func guessUTF16(start []byte) binary.ByteOrder {
	var zeros [2]int
	for i, b := range start {
		if b == 0 {
			zeros[i%2]++
		}
	}
	const leastShare = 16 // one byte in so many
	switch {
	case zeros[1] > zeros[0] && (start[1] == 0 || zeros[1] > 1 && zeros[1]*leastShare >= len(start)):
		return binary.LittleEndian
	case zeros[0] > zeros[1] && (start[0] == 0 || zeros[0] > 1 && zeros[0]*leastShare >= len(start)):
		return binary.BigEndian
	}
	return nil
}

// utf16Reader converts UTF-16 to UTF-8. Unlike the decoder of x/text, it reports damaged text
// instead of replacing it.
type utf16Reader struct {
	source  *bufio.Reader
	order   binary.ByteOrder
	pending bytes.Buffer
	err     error
}

func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && (u.pending.Len() == 0 || u.pending.Len() < len(p) && u.source.Buffered() >= 2) {
		var r rune
		if r, u.err = u.readRune(); u.err == nil {
			u.pending.WriteRune(r)
		}
	}
	if u.pending.Len() == 0 {
		return 0, u.err
	}
	return u.pending.Read(p)
}

func (u *utf16Reader) readRune() (rune, error) {
	first, err := u.readUnit()
	if err != nil || !utf16.IsSurrogate(first) {
		return first, err
	}
	second, err := u.readUnit()
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	if r := utf16.DecodeRune(first, second); r != utf8.RuneError {
		return r, nil
	}
	return 0, errUTF16
}

func (u *utf16Reader) readUnit() (rune, error) {
	unit, err := u.source.Peek(2)
	if len(unit) == 1 && errors.Is(err, io.EOF) {
		return 0, errUTF16
	} else if err != nil {
		return 0, err
	}
	r := rune(u.order.Uint16(unit))
	_, err = u.source.Discard(2)
	return r, err
}

// lineReader counts the lines that ReadByte passes. A line ends with LF, CRLF or a lone CR.
type lineReader struct {
	*bufio.Reader
	// line is the line of the next byte. afterCR says that an LF there would end no further line.
	line    int
	afterCR bool
}

func (l *lineReader) ReadByte() (byte, error) {
	b, err := l.Reader.ReadByte()
	if b == '\r' || b == '\n' && !l.afterCR {
		l.line++
	}
	l.afterCR = b == '\r'
	return b, err
}

func isLineEnd(b byte) bool { return b == '\n' || b == '\r' }

// stickyReader repeats its first error, because the readers above it look ahead and would otherwise lose it.
type stickyReader struct {
	source io.Reader
	err    error
}

func (s *stickyReader) Read(p []byte) (n int, _ error) {
	if s.err == nil {
		n, s.err = s.source.Read(p)
	}
	return n, s.err
}
