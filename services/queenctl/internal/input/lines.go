package input

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
)

// lookahead is how much of the text is buffered, and so how much of it can decide its format.
const lookahead = 1 << 20

// lineReader never reads beyond the end of a line, which is LF, CRLF or a lone CR. So it knows the line that a
// decoder has reached, and a record of a slow pipe does not wait for the next.
type lineReader struct {
	text *bufio.Reader
	// err is the error that ended the text. It is kept because a terminal reports its end only once.
	err error
	// line is the line of last, which is the byte that was read last.
	line int
	last byte
	// size counts the bytes that were read for the current record, which may have at most limit.
	size, limit int
	// damaged is the first line of the current record that has a damageMark, or zero.
	damaged int
}

// peek returns the buffered text, after waiting until it has n bytes or ends.
func (l *lineReader) peek(n int) []byte {
	if l.err == nil {
		_, l.err = l.text.Peek(min(n, lookahead))
	}
	buffered, _ := l.text.Peek(l.text.Buffered())
	return buffered
}

// peekLine returns the next line without its end, or as much of it as fits the lookahead.
func (l *lineReader) peekLine() []byte {
	for searched := 0; ; {
		buffered := l.peek(searched + 1)
		if end := bytes.IndexAny(buffered[searched:], "\r\n"); end >= 0 {
			return buffered[:searched+end]
		} else if len(buffered) == searched {
			return buffered
		}
		searched = len(buffered)
	}
}

// Read implements io.Reader.
func (l *lineReader) Read(p []byte) (int, error) {
	if l.size > l.limit+lookahead { // the exact size is checked in a complete record
		return 0, l.tooLong()
	}
	next := l.peek(1)
	if len(next) == 0 {
		return 0, l.err
	}
	next = next[:min(len(next), len(p))]
	if end := bytes.IndexAny(next, "\r\n"); end >= 0 {
		next = next[:end+1]
	}
	if l.last == '\n' || l.last == '\r' && next[0] != '\n' {
		l.line++
	}
	// Stop before the damage, which may belong to a later item of an array.
	if damage := bytes.IndexByte(next, damageMark); damage > 0 {
		next = next[:damage]
	} else if damage == 0 {
		l.damaged = cmp.Or(l.damaged, l.line)
	}
	l.last, l.size = next[len(next)-1], l.size+len(next)
	return l.text.Read(p[:len(next)])
}

// appendLine appends the rest of the line with its end. Of CRLF it takes only the CR.
func (l *lineReader) appendLine(text []byte) ([]byte, error) {
	var piece [512]byte
	for {
		n, err := l.Read(piece[:])
		if text = append(text, piece[:n]...); err != nil || l.atLineEnd() {
			return text, err
		}
	}
}

func (l *lineReader) atLineEnd() bool { return l.last == '\n' || l.last == '\r' }

// startRecord moves to the start of the next line, and returns the error that ends the text if there is none.
// It skips a byte order mark, which also occurs in the middle when files are joined.
func (l *lineReader) startRecord() error {
	l.size = 0
	if l.last == '\r' && bytes.HasPrefix(l.peek(1), []byte("\n")) {
		_, _ = l.appendLine(nil) // the byte is buffered
	}
	if next := l.peek(1); len(next) == 0 {
		return l.err
	} else if next[0] == byteOrderMark[0] && bytes.HasPrefix(l.peek(len(byteOrderMark)), []byte(byteOrderMark)) {
		_, _ = l.text.Discard(len(byteOrderMark)) // the bytes are buffered
	}
	return nil
}

// skipBlankLines is startRecord for the next line that has more than white space.
func (l *lineReader) skipBlankLines() error {
	for {
		if err := l.startRecord(); err != nil || hasText(l.peekLine()) {
			return err
		}
		if line, _ := l.appendLine(nil); hasText(line) { // startRecord repeats an error
			return fmt.Errorf("the line starts with more than %d bytes of white space", lookahead)
		}
	}
}

func hasText[T string | []byte](text T) bool { return len(bytes.TrimSpace([]byte(text))) > 0 }

func (l *lineReader) tooLong() error { return fmt.Errorf("the record has more than %d bytes", l.limit) }
