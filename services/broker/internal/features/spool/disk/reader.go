package disk

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"time"
)

// bufferSize is the size of one read or write.
const bufferSize = 256 << 10

// Reader reads the records of a file in order, and skips damaged bytes.
type Reader struct {
	file    *File
	handle  *os.File
	in      *bufio.Reader
	at      int64
	chunk   []byte // holds the bodies that were returned, and has room for more
	Damaged int64  // bytes that were skipped
}

// Read opens a file at the start of a record. The caller closes the Reader.
func (f *File) Read(from int64) (*Reader, error) {
	handle, err := os.Open(f.Path)
	if err != nil {
		return nil, fmt.Errorf("read the spool: %w", err)
	}
	return &Reader{file: f, handle: handle, at: from, in: bufio.NewReaderSize(io.NewSectionReader(handle, from, f.Size-from), bufferSize)}, nil
}

// Close closes the file.
func (r *Reader) Close() { _ = r.handle.Close() } // nothing was written

// Peek returns the length of the next record with a valid header, or 0 at the end of the file.
func (r *Reader) Peek() (int64, error) {
	for {
		h, err := r.in.Peek(headerSize)
		if err == io.EOF {
			r.skipTo(r.file.Size)
			return 0, nil
		}
		if err != nil {
			return 0, fmt.Errorf("read the spool: %w", err)
		}
		if string(h[:len(marker)]) == marker && binary.LittleEndian.Uint32(h[sumAt:]) == headerSum(r.file.ID, h) {
			return headerSize + int64(binary.LittleEndian.Uint32(h[lengthAt:])), nil
		}
		_, _ = r.in.Discard(1) // it is buffered
		r.skipTo(r.at + 1)
	}
}

func (r *Reader) skipTo(at int64) { r.Damaged, r.at = r.Damaged+at-r.at, at }

// Next returns the next intact record, or false at the end of the file. The record stays valid.
func (r *Reader) Next() (Record, bool, error) {
	for {
		size, err := r.Peek()
		if size == 0 {
			return Record{}, false, err
		}
		n := int(min(size, r.file.Size-r.at))
		if n > cap(r.chunk)-len(r.chunk) {
			r.chunk = make([]byte, 0, max(n, int(min(bufferSize, r.file.Size-r.at))))
		}
		raw := r.chunk[len(r.chunk):][:n:n]
		if _, err := io.ReadFull(r.in, raw); err != nil && err != io.ErrUnexpectedEOF {
			return Record{}, false, fmt.Errorf("read the spool: %w", err)
		}
		if int64(n) < size || crc32.Checksum(raw[headerSize:], castagnoli) != binary.LittleEndian.Uint32(raw[bodySumAt:]) {
			// Bytes may be missing from the body, so the next record can begin inside it.
			r.skipTo(r.at + headerSize)
			r.in.Reset(io.NewSectionReader(r.handle, r.at, r.file.Size-r.at))
			continue
		}
		r.chunk, r.at = r.chunk[:len(r.chunk)+n], r.at+size
		return recordOf(raw, r.at-size), true, nil
	}
}

// recordOf parses a record whose checksums are valid.
func recordOf(raw []byte, start int64) Record {
	return Record{
		Start: start, End: start + int64(len(raw)), At: time.UnixMilli(int64(binary.LittleEndian.Uint64(raw[timeAt:]))),
		hash: binary.LittleEndian.Uint32(raw[hashAt:]), flags: raw[flagsAt], body: raw[headerSize:],
	}
}
