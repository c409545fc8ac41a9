package load

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// runLifetime is how long a stopped run is remembered.
const runLifetime = 24 * time.Hour

// Runs remembers the runs that have not reached the end of their input.
//
// A transaction id is a hash of the run's random seed and of the record's number and content. A
// run that finds a stopped one with the same broker, queue, file and records takes over its seed, so
// the broker drops what it already has. A finished run is forgotten, and the same input is then
// stored again.
//
// A run is a file named input.seed.stored.process, which holds its journal. It exists from the first
// request, so that it survives a crash. Taking it over is a rename, which only one process can win.
type Runs struct {
	// Dir is the folder of the files. If it is empty or cannot be written, nothing is remembered.
	Dir string
	// File is the absolute path of the input, or empty for a pipe.
	File string
	// Restart discards a stopped run instead of continuing it.
	Restart bool
}

type run struct {
	dir, input, seed string
	// path is the run's file, or empty if it has none.
	path string
	// continued says that the seed is that of a stopped run, which had stored so many records.
	continued    bool
	storedBefore int
	earlier      journal
	// entries counts those of the file. incomplete says that it lacks some stored records.
	entries    int
	incomplete bool
}

// stopped takes the place of the process id when no process has the run.
const stopped = 0

// begin continues a stopped run if sameRecords accepts its journal.
func (runs *Runs) begin(server, queue string, firstRecord []byte, sameRecords func(journal) bool) *run {
	input := digest(fmt.Sprintf("%q %q %s", server, queue, runs.File), firstRecord)
	fresh := &run{dir: runs.Dir, input: input, seed: rand.Text()}
	if runs.Dir == "" || os.MkdirAll(runs.Dir, 0o700) != nil {
		return fresh
	}
	if earlier := runs.takeOver(input, sameRecords); earlier != nil && !runs.Restart {
		return earlier
	} else if earlier != nil {
		earlier.finish()
	}
	if path := fresh.file(0, os.Getpid()); os.WriteFile(path, nil, 0o600) == nil {
		fresh.path = path
	}
	return fresh
}

// takeOver returns a stopped run of the input, or nil. It removes the expired runs that it passes.
func (runs *Runs) takeOver(input string, sameRecords func(journal) bool) *run {
	entries, _ := os.ReadDir(runs.Dir) // an unreadable folder has no runs
	for _, entry := range entries {
		parts := strings.Split(entry.Name(), ".")
		if len(parts) != 4 {
			continue
		}
		stored, storedErr := strconv.Atoi(parts[2])
		process, processErr := strconv.Atoi(parts[3])
		info, infoErr := entry.Info()
		if errors.Join(storedErr, processErr, infoErr) != nil || process != stopped && running(process) {
			continue
		}
		r := &run{dir: runs.Dir, input: parts[0], seed: parts[1], path: filepath.Join(runs.Dir, entry.Name()), continued: true, storedBefore: stored}
		if time.Since(info.ModTime()) > runLifetime {
			r.finish()
		} else if r.input == input {
			if r.readJournal(); (runs.Restart || sameRecords(r.earlier)) && r.rename(stored, os.Getpid()) {
				return r
			}
		}
	}
	return nil
}

func running(id int) bool {
	// Windows fails to find a process that has ended, and other systems fail to signal it.
	process, err := os.FindProcess(id)
	if err != nil {
		return false
	}
	defer process.Release() //nolint:errcheck // the handle is not used again
	return !errors.Is(process.Signal(syscall.Signal(0)), os.ErrProcessDone)
}

func (r *run) begun() bool { return r.seed != "" }

func (r *run) transactionID(number int, record []byte) string {
	return digest(r.seed+" "+strconv.Itoa(number)+" ", record)
}

// suspend leaves the run to the next process, and reports whether that will use the same ids.
func (r *run) suspend(stored int) bool {
	return r.path != "" && r.rename(max(stored, r.storedBefore), stopped)
}

func (r *run) finish() {
	if r.path != "" {
		_ = os.Remove(r.path) // a file that remains expires
	}
}

func (r *run) rename(stored, process int) bool {
	path := r.file(stored, process)
	if os.Rename(r.path, path) != nil {
		return false
	}
	r.path = path
	_ = os.Chtimes(path, time.Time{}, time.Now()) // the run expires sooner without it
	return true
}

func (r *run) file(stored, process int) string {
	return filepath.Join(r.dir, fmt.Sprintf("%s.%s.%d.%d", r.input, r.seed, stored, process))
}

func digest(prefix string, content []byte) string {
	hash := sha256.New()
	hash.Write([]byte(prefix))
	hash.Write(content)
	return hex.EncodeToString(hash.Sum(nil)[:16])
}
