package disk

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gofrs/flock"
	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/envelope"
)

// indexSize is the number of slots in the index of partitions, which take 8 bytes each.
const indexSize = 1 << 18

// Config holds the settings of a Log.
type Config struct {
	Dir      string
	MaxBytes int64 // of all files outside the folder failed
	// FileMessages is the number of messages after which a new file begins.
	FileMessages int
	Key          *envelope.Key // encrypts the records; may be nil
}

// File is one file of a Log. Its exported fields do not change once Head has returned it.
type File struct {
	Path    string
	ID      uuid.UUID
	Size    int64
	Damaged int64 // bytes that belong to no intact record

	base    int64 // the total size of the earlier files of this process
	drained int64
	pending int       // records after drained
	oldest  time.Time // of the first of them
}

// Log is a series of files with messages. Many goroutines may append to it, and one reads it.
type Log struct {
	cfg  Config
	lock *flock.Flock

	// ends holds, by the hash of a partition, the position after its newest record. Positions count
	// the bytes of all files. Partitions that share a slot are only held for longer than necessary.
	ends    []atomic.Int64
	drained atomic.Int64 // position
	pending atomic.Int64 // messages

	queueMu sync.Mutex // protects queue
	queue   []*Write

	// writeMu protects writer, and is held during a write and its sync. It is taken before mu.
	writeMu sync.Mutex
	writer  writer

	mu    sync.Mutex // protects the fields below and the files' fields; never held during I/O
	files []*File    // oldest first
	bytes int64
	end   int64 // position after the newest record
}

// Stats describes the content of a Log.
type Stats struct {
	Pending     int64 // messages
	Files       int
	Bytes       int64
	Oldest      time.Time // zero without messages
	FailedFiles int
}

// Pending returns the number of messages that are not drained.
func (l *Log) Pending() int64 { return l.pending.Load() }

// Holds reports whether a partition may have messages that are not drained.
func (l *Log) Holds(p *Partition) bool { return l.ends[hashOf(p)%indexSize].Load() > l.drained.Load() }

// Stats returns the current statistics.
func (l *Log) Stats() Stats {
	s := Stats{FailedFiles: l.countFailed()}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Pending, s.Files, s.Bytes = l.Pending(), len(l.files), l.bytes
	for _, f := range l.files {
		if f.pending > 0 {
			s.Oldest = f.oldest
			break
		}
	}
	return s
}

// Head returns the oldest file, or nil. Nothing is appended to that file afterwards.
func (l *Log) Head() *File {
	l.mu.Lock()
	n := len(l.files)
	l.mu.Unlock()
	if n == 0 {
		return nil
	}
	if n == 1 { // only the newest file can be open
		l.writeMu.Lock()
		defer l.writeMu.Unlock()
	}
	l.mu.Lock()
	head := l.files[0]
	l.mu.Unlock()
	if n == 1 && l.writer.file == head {
		l.writer.finish()
	}
	return head
}

// Advance records that the head is drained up to an offset, which took the given number of
// messages. newest is the time of the last of them.
func (l *Log) Advance(head *File, to int64, messages int, newest time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if messages > 0 {
		head.oldest = newest
	}
	if to == head.Size {
		messages = head.pending // more, if records were damaged after they were counted
	}
	head.drained, head.pending = to, head.pending-messages
	l.drained.Store(head.base + to)
	l.pending.Add(-int64(messages))
}

// Seek is Advance for an offset that the database reports. It may lie before the known one, if the
// database has lost commits in a failover.
func (l *Log) Seek(head *File, to int64) error {
	if to = min(to, head.Size); to == head.drained {
		return nil
	}
	left, oldest := 0, time.Time{}
	_, err := head.scan(to, func(r *Record) {
		if left++; left == 1 {
			oldest = r.At
		}
	})
	if err == nil {
		l.Advance(head, to, head.pending-left, oldest)
	}
	return err
}

// scan calls fn for the records from an offset on, and returns the number of damaged bytes.
func (f *File) scan(from int64, fn func(*Record)) (damaged int64, err error) {
	r, err := f.Read(from)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	for {
		record, ok, err := r.Next()
		if !ok {
			return r.Damaged, err
		}
		fn(&record)
	}
}

// note counts a record of the newest file. The caller holds l.mu.
func (l *Log) note(f *File, hash uint32, end int64, at time.Time) {
	if f.pending++; f.pending == 1 {
		f.oldest = at
	}
	l.ends[hash%indexSize].Store(f.base + end)
	l.pending.Add(1)
}
