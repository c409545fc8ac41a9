package load

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
)

// warnAbout reports what is valid in a record, but probably not what the user meant.
func (l *loader) warnAbout(m *message, record []byte) {
	line := l.read.line
	if trimmed := strings.TrimFunc(m.Partition, isInvisible); trimmed != m.Partition && m.origin == 0 {
		l.warnOnce("line %d: the partition %q starts or ends with white space, so it is another partition than %q; later lines may have the same mistake",
			line, m.Partition, trimmed)
	}
	if !l.Wrapped && isWrapper(record) {
		l.warnOnce("line %d looks like a message that export or pop wrote, and all of it becomes the payload; "+
			"to keep its partition, transaction id and data, use 'queenctl import'", line)
	}
}

func isInvisible(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

// isWrapper reports whether a record has the members that import reads.
func isWrapper(record []byte) bool {
	if !bytes.Contains(record, []byte(`"data"`)) {
		return false
	}
	var m message
	if _, err := m.unwrap(record); err != nil {
		return false
	}
	if m.unknown != "" {
		return m.Partition != "" && m.TransactionID != ""
	}
	return m.Partition != "" || m.TransactionID != ""
}

// warnAboutCounts explains the messages that were not stored as they are in the input.
func (l *loader) warnAboutCounts() {
	if l.renamed > 0 {
		l.Warnf("%d of the messages repeat a transaction id of their partition, and have the id ID#OFFSET so that the dedup window does not drop them; "+
			"a queue with --dedup-window 0 keeps the ids", l.renamed)
	}
	switch {
	case l.counts.Duplicate == 0:
	case l.run.continued:
		l.Warnf("an earlier run of this input had stopped, and %d of its messages were not stored again; --restart ignores such a run", l.counts.Duplicate)
	case l.renamed > 0 && l.counts.Queued > 0:
		l.Warnf("%d of the messages were not stored, because the queue already had their transaction ids; this input repeats ids, so they may be other messages. "+
			"Import all parts of an export in one command", l.counts.Duplicate)
	case l.Wrapped:
		l.Notef("The duplicates were not stored, because their partitions already had their transaction ids. A queue with --dedup-window 0 stores them.")
	}
}

// warnOnce reports only the first warning of each format.
func (l *loader) warnOnce(format string, args ...any) {
	if !slices.Contains(l.warned, format) {
		l.warned = append(l.warned, format)
		l.Warnf(format, args...)
	}
}
