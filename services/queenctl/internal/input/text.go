// Package input reads files and standard input: as text, and as records in JSON Lines, a JSON array or CSV.
package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Stdin is the file name that means standard input.
const Stdin = "-"

// MaxBytes limits a file that is read whole, and one record of a file that is streamed. It is the
// broker's default limit for a request.
const MaxBytes = 64 << 20

const (
	byteOrderMark = "\uFEFF"
	replacement   = "\uFFFD"

	// damageMark stands in decoded text for input that is not valid in its encoding. UTF-8 never has this byte.
	damageMark = 0xFF
)

// markedEncodings has the encodings that a byte order mark declares. Their decoders leave the mark in the text.
var markedEncodings = map[string]encoding.Encoding{
	"\xEF\xBB\xBF": unicode.UTF8,
	"\xFF\xFE":     unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
	"\xFE\xFF":     unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
}

// ErrEncoding means that the input is not text in the encoding that it was read in. Its wrappers name that encoding.
var ErrEncoding = errors.New("the text is not valid")

var errNUL = fmt.Errorf("%w UTF-8: it has NUL bytes, as a compressed file, a workbook or UTF-16 without a byte order mark has", ErrEncoding)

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
	decoded, errDamaged := decode(file, nil)
	text, err := io.ReadAll(io.LimitReader(decoded, MaxBytes+1))
	switch damage := bytes.IndexByte(text, damageMark); {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	case len(text) > MaxBytes:
		return nil, fmt.Errorf("%s has more than %d MiB", name, MaxBytes>>20)
	case bytes.IndexByte(text, 0) >= 0:
		return nil, fmt.Errorf("%s: %w; save it as UTF-8", name, errNUL)
	case damage >= 0:
		return nil, fmt.Errorf("%s, line %d: %w; correct it, or save it as UTF-8", name, 1+lineEnds(string(text[:damage])), errDamaged)
	}
	return bytes.TrimPrefix(text, []byte(byteOrderMark)), nil
}

// decode converts r to UTF-8 from the encoding of its byte order mark, else from the given one, else from UTF-8.
// errDamaged is the error to report for a damageMark in the text.
func decode(r io.Reader, from encoding.Encoding) (text io.Reader, errDamaged error) {
	if from == nil {
		from = unicode.UTF8
	}
	source := bufio.NewReader(r)
	// Waiting for the bytes of a whole mark would hold back a first line such as "1\n" of a slow pipe.
	first, err := source.Peek(1)
	if errors.Is(err, io.EOF) {
		return bytes.NewReader(nil), nil // a terminal would wait for more input if it were read again
	}
	for mark, declared := range markedEncodings {
		if string(first) == mark[:1] {
			if start, _ := source.Peek(len(mark)); string(start) == mark {
				from = declared
			}
		}
	}
	name, _ := htmlindex.Name(from)
	errDamaged = fmt.Errorf("%w %s", ErrEncoding, strings.ToUpper(name))
	if strings.HasPrefix(name, "utf-16") {
		errDamaged = fmt.Errorf("%w: it has half of a surrogate pair, or ends within a character", errDamaged)
	}
	return transform.NewReader(source, strictDecoder{from.NewDecoder(), from.NewEncoder()}), errDamaged
}

// strictDecoder writes damageMark where a decoder of x/text has replaced invalid input with U+FFFD, which none of them
// reports. A U+FFFD that was in the input is recognized because it encodes to the same bytes again.
type strictDecoder struct {
	transform.Transformer
	encoder *encoding.Encoder
}

// Transform implements transform.Transformer.
func (d strictDecoder) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = d.Transformer.Transform(dst, src, atEOF)
	for piece := range bytes.SplitAfterSeq(dst[:nDst], []byte(replacement)) {
		if !bytes.HasSuffix(piece, []byte(replacement)) {
			break
		}
		if original, err := d.encoder.Bytes(piece); err == nil && bytes.HasPrefix(src, original) {
			src = src[len(original):]
			continue
		}
		// The size of the damage is unknown, so a later U+FFFD of this chunk cannot be compared, and is marked too.
		piece[len(piece)-len(replacement)], src = damageMark, nil
	}
	return nDst, nSrc, err
}
