package segment

import (
	"bytes"
	"fmt"
)

// Decoded holds consecutive frames of one segment in memory, indexed for random access. It is safe
// for concurrent use.
type Decoded struct {
	raw    []byte
	first  int      // index of the first frame
	starts []uint32 // offset in raw of each frame's length prefix; a segment is under 4 GiB
	// headers has the headers of each frame, or is nil if the segment has none.
	headers     [][]byte
	headerBytes int
}

// Decode decodes a segment for repeated use. It keeps the frames from index start on that fit in
// limit bytes, and stops at the first damaged frame.
func (r *Reader) Decode(blob []byte, start, limit int) (*Decoded, error) {
	d := &Decoded{first: start}
	err := r.decoded(blob, func(raw []byte) error {
		rest, headers := splitHeaders(raw)
		for range start {
			var err error
			if _, rest, err = cutBody(rest); err != nil {
				return nil //nolint:nilerr // the segment has no frame at start
			}
		}
		d.take(rest, headers, limit)
		return nil
	})
	return d, err
}

// take copies the leading frames of a decoded buffer.
func (d *Decoded) take(raw []byte, headers headerEntries, limit int) {
	at, hasHeaders := 0, len(headers) > 0
	for rest := raw; len(rest) > 0; {
		body, next, err := cutBody(rest)
		if err != nil {
			break
		}
		own, err := headers.of(d.first + len(d.starts))
		if err != nil || at+lenSize+len(body)+d.headerBytes+headerSize(own) > limit {
			break
		}
		if hasHeaders {
			d.headers = append(d.headers, bytes.Clone(own))
			d.headerBytes += headerSize(own)
		}
		d.starts = append(d.starts, uint32(at))
		at += lenSize + len(body)
		rest = next
	}
	d.raw = bytes.Clone(raw[:at])
}

// Size returns the approximate memory used, in bytes.
func (d *Decoded) Size() int {
	const sliceSize = 24
	return cap(d.raw) + 4*cap(d.starts) + sliceSize*cap(d.headers) + d.headerBytes
}

// Holds reports whether d contains the take frames that begin at index start.
func (d *Decoded) Holds(start, take int) bool {
	return start >= d.first && take >= 0 && start-d.first+take <= len(d.starts)
}

// Unpack is like Reader.Unpack for the frames that d holds. The frames passed to fn stay valid
// after it returns.
func (d *Decoded) Unpack(start, take int, fn func(index int, f Frame) error) error {
	if !d.Holds(start, take) {
		return fmt.Errorf("%w: %d frames at index %d are not in memory", ErrCorrupt, take, start)
	}
	for i := start; i < start+take; i++ {
		body, _, err := cutBody(d.raw[d.starts[i-d.first]:])
		if err != nil {
			return fmt.Errorf("frame %d: %w", i, err)
		}
		f, err := parseBody(body)
		if err != nil {
			return fmt.Errorf("frame %d: %w", i, err)
		}
		if d.headers != nil {
			f.Headers = d.headers[i-d.first]
		}
		if err := fn(i, f); err != nil {
			return err
		}
	}
	return nil
}
