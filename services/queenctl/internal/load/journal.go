package load

import (
	"crypto/sha256"
	"encoding/binary"
	"os"
)

const (
	entryBytes = 16
	// maxJournalEntries bounds the file of a run whose input never ends.
	maxJournalEntries = 4_000_000
)

// entry identifies a stored record. place is its number in the input or, if export wrote it, its
// origin. content is a hash of its message.
type entry struct{ place, content uint64 }

// journal has the content of the records that a run has stored, by their place.
type journal map[uint64]uint64

func (j journal) has(e entry) bool {
	content, ok := j[e.place]
	return ok && content == e.content
}

// contradicts reports whether another record was stored in the entry's place.
func (j journal) contradicts(e entry) bool {
	content, ok := j[e.place]
	return ok && content != e.content
}

// readJournal loads the entries of the run's file. A crash can leave part of one, which is overwritten.
func (r *run) readJournal() {
	data, _ := os.ReadFile(r.path) // without entries, every record is sent
	r.earlier, r.entries = journal{}, len(data)/entryBytes
	for ; len(data) >= entryBytes; data = data[entryBytes:] {
		r.earlier[binary.BigEndian.Uint64(data)] = binary.BigEndian.Uint64(data[entryBytes/2:])
	}
}

// record adds stored records to the run's file.
func (r *run) record(stored []entry) {
	if r.path == "" || r.incomplete {
		return
	}
	var data []byte
	for _, e := range stored {
		if !r.earlier.has(e) {
			data = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(data, e.place), e.content)
		}
	}
	offset := int64(r.entries) * entryBytes
	r.entries += len(data) / entryBytes
	r.incomplete = r.entries > maxJournalEntries || writeAt(r.path, data, offset) != nil
}

// writeAt leaves no file open, because Windows could not rename it.
func writeAt(path string, data []byte, offset int64) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.WriteAt(data, offset)
	return err
}

func shortHash(content []byte, names ...string) uint64 {
	hash := sha256.New()
	for _, name := range names {
		hash.Write(append([]byte(name), 0))
	}
	hash.Write(content)
	return binary.BigEndian.Uint64(hash.Sum(nil))
}
