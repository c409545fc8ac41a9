package segment

import (
	"encoding/binary"
	"fmt"
)

const (
	// flagHeaderBlock marks the block of headers, which has the place of a frame after the last one.
	flagHeaderBlock = 128
	// blockOverhead is the length prefix and the flags of the block.
	blockOverhead = lenSize + 1
	// entryOverhead is the frame index and the length of one entry.
	entryOverhead = 2 * lenSize
)

// headerSize returns the size of the entry that holds a frame's headers.
func headerSize(headers []byte) int {
	if len(headers) == 0 {
		return 0
	}
	return entryOverhead + len(headers)
}

// appendHeaderBlock appends the headers of the frames, or nothing if none has any.
func appendHeaderBlock(dst []byte, frames []Frame) []byte {
	size := 0
	for i := range frames {
		size += headerSize(frames[i].Headers)
	}
	if size == 0 {
		return dst
	}
	dst = append(binary.LittleEndian.AppendUint32(dst, uint32(1+size)), flagHeaderBlock)
	for i := range frames {
		if h := frames[i].Headers; len(h) > 0 {
			dst = binary.LittleEndian.AppendUint32(dst, uint32(i))
			dst = append(binary.LittleEndian.AppendUint32(dst, uint32(len(h))), h...)
		}
	}
	return dst
}

// headerEntries holds the entries of a block that have not been read yet.
type headerEntries []byte

// splitHeaders separates a decoded segment into its message frames and its headers. Damaged frames
// stay in frames, for the reader to report when it reaches them.
func splitHeaders(raw []byte) (frames []byte, headers headerEntries) {
	for at := 0; len(raw)-at >= blockOverhead; {
		size := uint64(lenSize) + uint64(binary.LittleEndian.Uint32(raw[at:]))
		left := uint64(len(raw) - at)
		if size == left && raw[at+lenSize] == flagHeaderBlock {
			return raw[:at], raw[at+blockOverhead:]
		}
		at += int(min(size, left))
	}
	return raw, nil
}

// of returns the headers of a frame, or nil. Frames must be asked for in ascending order.
func (e *headerEntries) of(index int) ([]byte, error) {
	for len(*e) > 0 {
		rest := *e
		if len(rest) < entryOverhead || uint64(binary.LittleEndian.Uint32(rest[lenSize:])) > uint64(len(rest)-entryOverhead) {
			return nil, fmt.Errorf("%w: headers cut short", ErrCorrupt)
		}
		owner := int(binary.LittleEndian.Uint32(rest))
		if owner > index {
			break
		}
		end := entryOverhead + int(binary.LittleEndian.Uint32(rest[lenSize:]))
		*e = rest[end:]
		if owner == index {
			return rest[entryOverhead:end], nil
		}
	}
	return nil, nil
}
