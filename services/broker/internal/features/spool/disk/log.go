package disk

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gofrs/flock"
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/envelope"
)

// indexSize is the number of slots in the index of partitions, which take 8 bytes each.
const indexSize = 1 << 18

// Config holds the settings of a Log.
type Config struct {
	Dir      string
	MaxBytes int64 // of the files outside the subfolders
	// FileMessages is the number of messages after which a new file begins.
	FileMessages int
	Key          *envelope.Key     // encrypts the records; may be nil
	Keys         *envelope.Keyring // decrypts them; may be nil
	// Suspended reports whether the files that were set aside for a tenant must wait. It must not block.
	Suspended func(tenant uuid.UUID) bool
}

// File is one file of a Log. Its exported fields do not change once Head has returned it.
type File struct {
	Path    string
	ID      uuid.UUID
	Size    int64
	Damaged int64     // bytes that belong to no intact record
	Tenant  uuid.UUID // for which the file was set aside; uuid.Nil in the main folder

	base    int64 // the total size of the earlier files of this process
	drained int64
	pending int       // records after drained
	oldest  time.Time // of the first of them
	newest  time.Time
	counts  map[uuid.UUID]int  // all its records by tenant, with uuid.Nil for those that cannot be decoded
	copied  map[uuid.UUID]bool // the tenants whose records were set aside
	source  *File              // from which it was set aside; nil if an earlier process has removed that
	removed bool
}

func newFile(path string, id uuid.UUID) *File {
	return &File{Path: path, ID: id, counts: map[uuid.UUID]int{}, copied: map[uuid.UUID]bool{}}
}

// Pending returns the number of its messages that are not drained.
func (f *File) Pending() int { return f.pending }

// Log is a series of files with messages. Many goroutines may append to it, and one reads it.
type Log struct {
	cfg  Config
	lock *flock.Flock

	// ends holds, by the hash of a partition, the position after its newest record. Positions count
	// the bytes of all files. Partitions that share a slot are only held for longer than necessary.
	ends     []atomic.Int64
	drained  atomic.Int64 // position
	pending  atomic.Int64 // messages in the main folder
	anyAside atomic.Bool  // aside is not empty

	queueMu sync.Mutex // protects queue
	queue   []*Write

	// writeMu protects writer, and is held during a write and its sync. It is taken before mu.
	writeMu sync.Mutex
	writer  writer

	mu    sync.Mutex            // protects the fields below and the files' fields; never held during I/O
	files []*File               // of the main folder, oldest first
	aside map[uuid.UUID][]*File // by tenant, oldest first
	bytes int64
	end   int64 // position after the newest record
}

// Stats describes the content of a Log.
type Stats struct {
	Pending     int64     // messages
	Files       int       // of the main folder
	Bytes       int64     // of those files
	Oldest      time.Time // of the messages that are not Suspended; zero without any
	FailedFiles int
	// Suspended is how many of Pending are set aside for suspended tenants.
	Suspended, SuspendedBytes int64
}

// Pending returns the number of messages that are not drained, without those that are set aside for a suspended tenant.
func (l *Log) Pending() int64 {
	s := l.content()
	return s.Pending - s.Suspended
}

// Holds reports whether a partition may have messages that are not drained.
func (l *Log) Holds(p *Partition) bool {
	// The order matters, because records are set aside before the position passes them.
	return l.pending.Load() > 0 && l.ends[hashOf(p)%indexSize].Load() > l.drained.Load() || l.HasAside(p.Tenant)
}

// Stats returns the current statistics.
func (l *Log) Stats() Stats {
	s := l.content()
	s.FailedFiles = l.countFailed()
	return s
}

func (l *Log) content() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := Stats{Pending: l.pending.Load(), Files: len(l.files), Bytes: l.bytes}
	if i := slices.IndexFunc(l.files, func(f *File) bool { return f.pending > 0 }); i >= 0 {
		s.Oldest = l.files[i].oldest
	}
	for tenant, files := range l.aside {
		suspended := l.cfg.Suspended(tenant)
		for _, f := range files {
			s.Pending += int64(f.pending)
			if suspended {
				s.Suspended, s.SuspendedBytes = s.Suspended+int64(f.pending), s.SuspendedBytes+f.Size
			} else if f.pending > 0 && (s.Oldest.IsZero() || f.oldest.Before(s.Oldest)) {
				s.Oldest = f.oldest
			}
		}
	}
	return s
}

// Head returns the file to drain next, or nil: that of a resumed tenant, or else the oldest of the main folder.
// Nothing is appended to that file afterwards.
func (l *Log) Head() *File {
	if f := l.resumed(); f != nil {
		return f
	}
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
	if !head.Aside() {
		l.drained.Store(head.base + to)
		l.pending.Add(-int64(messages))
	}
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
func (l *Log) note(f *File, tenant uuid.UUID, hash uint32, end int64, at time.Time) {
	f.count(tenant, at)
	l.ends[hash%indexSize].Store(f.base + end)
	l.pending.Add(1)
}

func (f *File) count(tenant uuid.UUID, at time.Time) {
	if f.pending++; f.pending == 1 {
		f.oldest = at
	}
	if at.After(f.newest) {
		f.newest = at
	}
	f.counts[tenant]++
}
