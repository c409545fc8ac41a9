package disk

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/envelope"
)

// sharedID is the number of leading bytes that the id of a copy has in common with that of its source.
const sharedID = 8

func (f *File) copiedFrom(source *File) bool {
	return f.ID != source.ID && [sharedID]byte(f.ID[:]) == [sharedID]byte(source.ID[:])
}

// Span is the position of a record in its file.
type Span struct{ Start, End int64 }

// Undrained calls fn for the readable messages of the head that are not drained. The error may wrap envelope.ErrUnknownKey.
func (l *Log) Undrained(head *File, fn func(Span, *Message)) error {
	var m Message
	var missing error
	_, err := head.scan(head.drained, func(r *Record) {
		if err := r.Decode(l.cfg.Keys, &m); err == nil {
			fn(Span{r.Start, r.End}, &m)
		} else if errors.Is(err, envelope.ErrUnknownKey) {
			missing = err
		}
	})
	return errors.Join(err, missing)
}

// SetAside copies records of the head to a new file in their tenant's folder. They must be all of that tenant's that
// are still to be stored, because the tenant counts as Copied afterwards, also after a crash.
func (l *Log) SetAside(head *File, tenant uuid.UUID, records []Span) error {
	var f *File
	if len(records) > 0 {
		f = l.planCopy(head, tenant, records[0].Start)
		err := os.MkdirAll(l.dirOf(tenant), dirMode)
		if err == nil {
			err = errors.Join(syncDir(l.cfg.Dir), syncDir(filepath.Join(l.cfg.Dir, asideDir)))
		}
		if err == nil {
			err = writeAtomically(f.Path, func(out *bufio.Writer) error { return f.copyRecords(out, head, records) })
		}
		if err != nil {
			_ = os.Remove(f.Path) // it exists if only the last sync failed
			return fmt.Errorf("set aside the messages of the tenant %s: %w", tenant, err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if head.copied[tenant] = true; f != nil {
		l.addAside(f)
	}
	return nil
}

// Copy reports whether the file was made from another one, by SetAside or Reject.
func (f *File) Copy() bool { return f.Aside() || f.ID.Version() == derivedID }

// derivedID is the version of a UUID from uuid.NewSHA1. The files that pushes write have random ids.
const derivedID = 5

// planCopy names the copy that begins with the record at start. Two copies of the whole folder give it the same id, so
// only one of them stores its messages.
func (l *Log) planCopy(head *File, tenant uuid.UUID, start int64) *File {
	id := uuid.NewSHA1(head.ID, strconv.AppendInt(tenant[:], start, 10))
	copy(id[:sharedID], head.ID[:])
	sequence, _ := parseName(filepath.Base(head.Path))
	l.mu.Lock()
	defer l.mu.Unlock()
	if files := l.aside[tenant]; files != nil { // a release that ignores them may have restarted the sequence
		last, _ := parseName(filepath.Base(files[len(files)-1].Path))
		sequence = max(sequence, last+1)
	}
	f := newFile(filepath.Join(l.dirOf(tenant), fileName(sequence, id)), id)
	f.Tenant = tenant
	return f
}

// copyRecords leaves the bodies as they are, so encrypted ones stay encrypted.
func (f *File) copyRecords(out *bufio.Writer, source *File, records []Span) error {
	in, err := os.Open(source.Path)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	for _, span := range records {
		raw := make([]byte, span.End-span.Start)
		if _, err := in.ReadAt(raw, span.Start); err != nil {
			return err
		}
		r := recordOf(raw, span.Start)
		r.appendHeader(raw[:0], f.ID)
		if _, err := out.Write(raw); err != nil {
			return err
		}
		f.Size += int64(len(raw))
		f.count(f.Tenant, r.At)
	}
	return nil
}
