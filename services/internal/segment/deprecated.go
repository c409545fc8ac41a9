package segment

import "fmt"

// Span returns the encoded size of the take frames that begin at index start. d must hold them.
//
// Deprecated: Add up the frames that [Decoded.Unpack] yields.
func (d *Decoded) Span(start, take int) int {
	end := len(d.raw)
	if next := start - d.first + take; next < len(d.starts) {
		end = int(d.starts[next])
	}
	if take == 0 {
		return 0
	}
	size := end - int(d.starts[start-d.first])
	if d.headers != nil {
		for _, h := range d.headers[start-d.first:][:take] {
			size += headerSize(h)
		}
	}
	return size
}

// Count validates a whole segment and returns its number of frames. Bytes after the last complete
// frame are ErrCorrupt.
//
// Deprecated: Take the number from the segment's offsets. [Reader.Unpack] validates what it reads.
func (r *Reader) Count(blob []byte) (n int, err error) {
	err = r.decoded(blob, func(raw []byte) error {
		raw, headers := splitHeaders(raw)
		for ; len(raw) > 0; n++ {
			body, rest, err := cutBody(raw)
			if err != nil {
				return fmt.Errorf("frame %d: %w", n, err)
			}
			if _, err := parseBody(body); err != nil {
				return fmt.Errorf("frame %d: %w", n, err)
			}
			raw = rest
		}
		_, err := headers.of(n)
		return err
	})
	return n, err
}
