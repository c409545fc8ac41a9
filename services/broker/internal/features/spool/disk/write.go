package disk

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"

	"github.com/google/uuid"
)

// ErrFull means that the messages do not fit within Config.MaxBytes.
var ErrFull = errors.New("the spool is full")

// maxFileBytes is the size after which a new file begins, so that a drain frees space in steps.
const maxFileBytes = 16 << 20

// Write is the messages of one request, which are written completely or not at all.
type Write struct {
	log      *Log
	messages iter.Seq[*Message]
	size     int64
	err      error
	lead     chan struct{} // receives when it is the first of the queue and must write it
	done     chan struct{}
}

// writer is the state of the file that is being written.
type writer struct {
	encoder
	file     *File // nil if none is open
	handle   *os.File
	sequence uint64 // of the newest file
	buf      []byte
}

// Append gives messages their place in the order of the log. The caller must call Wait, and
// messages must yield the same until that returns.
func (l *Log) Append(messages iter.Seq[*Message]) *Write {
	w := &Write{log: l, messages: messages, lead: make(chan struct{}, 1), done: make(chan struct{})}
	for m := range messages {
		w.size += m.size(l.cfg.Key)
	}
	if w.size == 0 {
		close(w.done)
		return w
	}
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	if l.queue = append(l.queue, w); len(l.queue) == 1 {
		w.lead <- struct{}{}
	}
	return w
}

// Wait returns nil once the messages are synced to disk. After an error none of them is in the log.
// The writes that arrive during one sync share the next.
func (w *Write) Wait() error {
	select {
	case <-w.done:
		return w.err
	case <-w.lead:
	}
	l := w.log
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.queueMu.Lock()
	group := l.queue
	l.queue = nil
	l.queueMu.Unlock()
	if err := l.commit(group); err != nil {
		for _, other := range group {
			other.err = err
		}
	}
	for _, other := range group {
		close(other.done)
	}
	return w.err
}

// commit writes a group and syncs it. An error that concerns one write is left in that write.
func (l *Log) commit(group []*Write) error {
	w := &l.writer
	l.mu.Lock()
	room := l.cfg.MaxBytes - l.bytes
	l.mu.Unlock()
	var written int64
	var broken bool
	for _, one := range group {
		if one.size > room-written {
			one.err = fmt.Errorf("%w: the request needs %d bytes, and %d of FILE_BUFFER_MAX_BYTES (%d) are free",
				ErrFull, one.size, max(room-written, 0), l.cfg.MaxBytes)
			continue
		}
		if w.file == nil {
			if err := w.create(l.cfg.Dir); err != nil {
				return err
			}
		}
		if one.err = w.write(w.file.Size+written, one); one.err == nil {
			written += one.size
			continue
		}
		broken = true
		if err := w.handle.Truncate(w.file.Size + written); err != nil {
			return errors.Join(one.err, err, w.undo())
		}
	}
	if written == 0 {
		if broken {
			return w.undo()
		}
		return nil
	}
	if err := w.sync(); err != nil {
		return errors.Join(err, w.undo())
	}
	// Small files let a drain free a small spool in steps too.
	if l.publish(w.file, group) >= l.cfg.FileMessages || broken || w.file.Size >= min(maxFileBytes, l.cfg.MaxBytes/8) {
		w.finish()
	}
	return nil
}

// publish adds synced writes to the index, and returns the number of messages in their file.
func (l *Log) publish(f *File, group []*Write) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.Size == 0 {
		f.base, l.files = l.end, append(l.files, f)
	}
	for _, one := range group {
		if one.err != nil {
			continue
		}
		for m := range one.messages {
			f.Size += m.size(l.cfg.Key)
			l.note(f, m.Partition.Tenant, hashOf(&m.Partition), f.Size, m.At)
		}
		l.bytes, l.end = l.bytes+one.size, l.end+one.size
	}
	return f.pending
}

func (w *writer) create(dir string) (err error) {
	w.sequence++
	id := uuid.New()
	f := newFile(filepath.Join(dir, fileName(w.sequence, id)), id)
	if w.handle, err = os.OpenFile(f.Path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode); err == nil {
		w.file = f
	}
	return err
}

// write writes the records of one request at an offset.
func (w *writer) write(at int64, one *Write) error {
	defer w.shrink()
	end := at + one.size
	for m := range one.messages {
		if w.buf = w.append(w.buf, w.file.ID, m); len(w.buf) < bufferSize && at+int64(len(w.buf)) < end {
			continue
		}
		if _, err := w.handle.WriteAt(w.buf, at); err != nil {
			return err
		}
		at, w.buf = at+int64(len(w.buf)), w.buf[:0]
	}
	return nil
}

// shrink empties the buffers, and drops them if a large message has grown them.
func (w *writer) shrink() {
	if w.buf = w.buf[:0]; cap(w.buf) > 4*bufferSize {
		w.buf, w.plain = nil, nil
	}
}

func (w *writer) sync() error {
	err := w.handle.Sync()
	if err == nil && w.file.Size == 0 {
		err = syncDir(filepath.Dir(w.file.Path))
	}
	return err
}

// undo removes what was written since the last sync, and ends the file, because the state of its
// pages is unknown after an error.
func (w *writer) undo() error {
	f := w.file
	if f.Size == 0 {
		w.finish()
		return os.Remove(f.Path)
	}
	defer w.finish()
	return errors.Join(w.handle.Truncate(f.Size), w.handle.Sync())
}

// finish closes the open file, if there is one.
func (w *writer) finish() {
	if w.file != nil {
		_ = w.handle.Close() // all that counts is synced
		w.file, w.handle = nil, nil
	}
}
