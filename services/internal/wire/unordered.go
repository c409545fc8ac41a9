package wire

import (
	"strings"

	"github.com/google/uuid"
)

// Messages with "ordered": false are stored in a second log of their partition, and are leased in ranges that have ids of
// their own (invariant ranges). 001_log_schema/unordered.sql has the same rules.
const (
	// MemberOrdered is true unless a request or a response says otherwise.
	MemberOrdered = "ordered"

	unorderedSuffix = "\x1f" // no user's name has a control character
	unorderedByte   = 0x8f   // the seventh of an id, where a random UUID has its version
)

// StoredName returns the name of one of the two logs of a partition.
func StoredName(partition string, ordered bool) string {
	if ordered {
		return partition
	}
	return partition + unorderedSuffix
}

// UserName returns the name by which users know the partition of a log.
func UserName(stored string) string { return strings.TrimSuffix(stored, unorderedSuffix) }

// Unordered reports whether a stored name is that of an unordered log.
func Unordered(stored string) bool { return strings.HasSuffix(stored, unorderedSuffix) }

// OtherLog returns the stored name of the other log of the same partition.
func OtherLog(stored string) string { return StoredName(UserName(stored), Unordered(stored)) }

// LogOf returns the id of the log that a range belongs to. Any other id is returned unchanged.
func LogOf(id uuid.UUID) uuid.UUID {
	if id[6] == unorderedByte {
		clear(id[10:])
	}
	return id
}

// OrderedMember returns the value of a member "ordered" that is left out of a response unless it is false.
func OrderedMember(stored string) *bool {
	if Unordered(stored) {
		return new(false)
	}
	return nil
}

// Log reads the member "ordered", and returns the stored name that it selects for a partition. That may be empty.
func (f *Fields) Log(partition string) string {
	if ordered := f.Bool(MemberOrdered, true); partition != "" {
		return StoredName(partition, ordered)
	}
	return ""
}

// storedNameAfter is like StoredName, but shares the memory of an equal previous name.
func storedNameAfter(previous, partition string, ordered bool) string {
	if Unordered(previous) && !ordered && UserName(previous) == partition {
		return previous
	}
	return StoredName(partition, ordered)
}

// appendPartition appends the members that name a log.
func appendPartition(dst []byte, stored string) []byte {
	dst = AppendString(append(dst, `,"partition":`...), UserName(stored))
	if Unordered(stored) {
		dst = append(dst, `,"ordered":false`...)
	}
	return dst
}
