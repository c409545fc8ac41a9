package disk

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/gofrs/flock"
	"github.com/google/uuid"
)

const (
	failedDir = "failed"
	lockName  = "lock"
	suffix    = ".buf"

	unfinishedSuffix = ".unfinished"

	fileMode = 0o600
	dirMode  = 0o700
)

// ErrLocked means that another process uses the folder.
var ErrLocked = errors.New("another broker uses this folder, and each broker needs its own")

// Open locks a folder, which it creates if necessary, and reads the files in it.
func Open(cfg Config) (*Log, error) {
	if err := os.MkdirAll(filepath.Join(cfg.Dir, failedDir), dirMode); err != nil {
		return nil, err
	}
	l := &Log{
		cfg: cfg, aside: map[uuid.UUID][]*File{}, ends: make([]atomic.Int64, indexSize), writer: writer{encoder: encoder{key: cfg.Key}},
		lock: flock.New(filepath.Join(cfg.Dir, lockName), flock.SetPermissions(fileMode)),
	}
	if locked, err := l.lock.TryLock(); err != nil {
		return nil, err
	} else if !locked {
		return nil, ErrLocked
	}
	err := checkWritable(cfg.Dir)
	if err == nil {
		err = l.load()
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// checkWritable accepts a full disk, because a drain frees space.
func checkWritable(dir string) error {
	f, err := os.CreateTemp(dir, "test-")
	if errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	if err != nil {
		return err
	}
	// A new folder is durable only once its parent is synced. An existing parent may be unreadable.
	_ = syncDir(filepath.Dir(filepath.Clean(dir)))
	return errors.Join(f.Close(), os.Remove(f.Name()), syncDir(dir))
}

// Close releases the folder.
func (l *Log) Close() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.writer.finish()
	return l.lock.Close()
}

// fileName pads the sequence, so that names sort in the order of the files.
func fileName(sequence uint64, id uuid.UUID) string {
	return fmt.Sprintf("%016d-%s%s", sequence, id, suffix)
}

// parseName returns zeros for a name that fileName did not build. Such a file has no valid record.
func parseName(name string) (sequence uint64, id uuid.UUID) {
	number, text, _ := strings.Cut(strings.TrimSuffix(name, suffix), "-")
	sequence, _ = strconv.ParseUint(number, 10, 63)
	id, _ = uuid.Parse(text)
	return sequence, id
}

// load builds the index from the files. It works without the keys, but then does not learn the tenants.
func (l *Log) load() (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.files, err = l.list(l.cfg.Dir); err != nil {
		return err
	}
	var m Message
	for _, f := range l.files {
		f.base = l.end
		f.Damaged, err = f.scan(0, func(r *Record) {
			if r.Decode(l.cfg.Keys, &m) != nil {
				m.Partition.Tenant = uuid.Nil
			}
			l.note(f, m.Partition.Tenant, r.hash, r.End, r.At)
		})
		if err != nil {
			return err
		}
		l.bytes, l.end = l.bytes+f.Size, l.end+f.Size
	}
	return l.loadAside()
}

// list returns the files of a folder in their order, and deletes those that a crash has left unfinished.
func (l *Log) list(dir string) (files []*File, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		switch {
		case entry.IsDir():
		case strings.HasSuffix(path, unfinishedSuffix):
			if err := os.Remove(path); err != nil {
				return nil, err
			}
		case strings.HasSuffix(path, suffix):
			info, err := os.Stat(path)
			if err != nil {
				return nil, err
			}
			sequence, id := parseName(entry.Name())
			f := newFile(path, id)
			f.Size, l.writer.sequence = info.Size(), max(l.writer.sequence, sequence)
			files = append(files, f)
		}
	}
	return files, nil
}

// writeAtomically creates or replaces a file, which is complete and durable once it has its name.
func writeAtomically(path string, write func(*bufio.Writer) error) error {
	f, err := os.OpenFile(path+unfinishedSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, fileMode)
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(f, bufferSize)
	if err = cmp.Or(write(out), out.Flush(), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return syncDir(filepath.Dir(path))
}

// Remove removes the head, or a file that was set aside. With keep, it moves the file to the folder failed.
func (l *Log) Remove(head *File, keep bool) (err error) {
	if keep {
		var to string
		if to, err = l.failedPath(filepath.Base(head.Path)); err == nil {
			err = os.Rename(head.Path, to)
		}
	} else {
		err = os.Remove(head.Path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove a spool file: %w", err)
	}
	if head.Aside() {
		l.dropAside(head)
		return nil
	}
	l.Advance(head, head.Size, 0, head.oldest)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.files, l.bytes, head.removed = slices.Delete(l.files, 0, 1), l.bytes-head.Size, true
	return nil
}

// Reject copies a record of the head to a file of its own in the folder failed, and returns its
// path. That file is drained like any other if it is moved back. Repeating the call replaces it.
func (l *Log) Reject(head *File, r *Record) (string, error) {
	id := uuid.NewSHA1(head.ID, strconv.AppendInt(nil, r.Start, 10))
	sequence, _ := parseName(filepath.Base(head.Path))
	// The offset leads the id, so that the rejected records of a file sort in their order.
	binary.BigEndian.PutUint32(id[:], uint32(r.Start))
	path, err := l.failedPath(fileName(sequence, id))
	if err != nil {
		return "", err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, fileMode)
	if err != nil {
		return "", err
	}
	_, err = f.Write(append(r.appendHeader(nil, id), r.body...))
	return path, errors.Join(err, f.Sync(), f.Close(), syncDir(filepath.Dir(path)))
}

// failedPath creates the folder failed again if an operator has removed it.
func (l *Log) failedPath(name string) (string, error) {
	dir := filepath.Join(l.cfg.Dir, failedDir)
	return filepath.Join(dir, name), os.MkdirAll(dir, dirMode)
}

// countFailed reads the folder each time, because operators remove files from it.
func (l *Log) countFailed() (n int) {
	dir, err := os.Open(filepath.Join(l.cfg.Dir, failedDir))
	if err != nil {
		return 0
	}
	defer func() { _ = dir.Close() }()
	for {
		names, err := dir.Readdirnames(1024)
		if n += len(names); err != nil {
			return n
		}
	}
}

// syncDir makes the entries of a folder durable. Windows has no such call and does not need it.
func syncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Gone reports whether someone else has removed the file.
func (f *File) Gone() bool {
	_, err := os.Stat(f.Path)
	return errors.Is(err, fs.ErrNotExist)
}

// StateName is the file that holds the State.
const StateName = "state.json"

// State is what a folder remembers about its database.
type State struct {
	ID           uuid.UUID   `json:"id"`           // of the folder
	Installation uuid.UUID   `json:"installation"` // uuid.Nil until a broker has reached a database
	Suspended    []uuid.UUID `json:"suspendedTenants"`
}

// ReadState returns the stored State, or one with only a new id.
func (l *Log) ReadState() (State, error) {
	s := State{ID: uuid.New()}
	text, err := os.ReadFile(filepath.Join(l.cfg.Dir, StateName))
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("%s is damaged; it holds no messages and can be deleted: %w", StateName, err)
	}
	return s, nil
}

// WriteState replaces the stored State.
func (l *Log) WriteState(s State) error {
	return writeAtomically(filepath.Join(l.cfg.Dir, StateName), func(out *bufio.Writer) error { return json.NewEncoder(out).Encode(s) })
}
