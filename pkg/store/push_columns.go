package store

import (
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/pgdb"
)

// pushColumns presents segments as the aligned array arguments of log_push_multi_v2.
type pushColumns struct {
	segs  []PushSegment
	known bool // send the partition ids that are known
}

func (c *pushColumns) suspects() (n int) {
	for i := range c.segs {
		n += len(c.segs[i].Suspects)
	}
	return n
}

// columnKind names an argument.
type columnKind uint8

const (
	queueColumn columnKind = iota
	partitionColumn
	countColumn
	hashColumn
	verifiedColumn
	blobColumn
	tenantColumn
	pidColumn
	windowColumn
	suspectSegColumn
	suspectBaseColumn
)

// column is one array argument. It implements pgdb.Array.
type column struct {
	*pushColumns
	kind columnKind
}

// AppendArray implements pgdb.Array.
func (c column) AppendArray(dst []byte) []byte {
	switch c.kind {
	case queueColumn:
		return c.append(dst, pgdb.OIDText, func(dst []byte, s *PushSegment) []byte { return pgdb.AppendElement(dst, s.Queue) })
	case partitionColumn:
		return c.append(dst, pgdb.OIDText, func(dst []byte, s *PushSegment) []byte { return pgdb.AppendElement(dst, s.Partition) })
	case countColumn:
		return c.append(dst, pgdb.OIDInt4, func(dst []byte, s *PushSegment) []byte { return pgdb.AppendInt4(dst, s.Count) })
	case hashColumn:
		return c.append(dst, pgdb.OIDBytea, func(dst []byte, s *PushSegment) []byte { return pgdb.AppendElement(dst, s.Hashes) })
	case verifiedColumn:
		return c.append(dst, pgdb.OIDInt8, func(dst []byte, s *PushSegment) []byte { return pgdb.AppendInt8(dst, s.Verified) })
	case blobColumn:
		return c.append(c.growForAll(dst), pgdb.OIDBytea, func(dst []byte, s *PushSegment) []byte { return pgdb.AppendElement(dst, s.Blob) })
	case tenantColumn:
		return c.append(dst, pgdb.OIDUUID, func(dst []byte, s *PushSegment) []byte { return pgdb.AppendElement(dst, s.Tenant[:]) })
	case pidColumn:
		return c.append(dst, pgdb.OIDUUID, c.appendPartition)
	case windowColumn:
		return c.append(dst, pgdb.OIDInt4, func(dst []byte, s *PushSegment) []byte { return pgdb.AppendInt4(dst, s.Window) })
	default:
		return c.appendSuspects(dst)
	}
}

// growForAll reserves space for the blobs and the arguments after them, because the buffer starts
// small for every statement.
func (c column) growForAll(dst []byte) []byte {
	const perSegment = 64
	total := 0
	for i := range c.segs {
		total += len(c.segs[i].Blob) + perSegment
	}
	return slices.Grow(dst, total+perSegment)
}

func (c column) append(dst []byte, oid uint32, element func(dst []byte, s *PushSegment) []byte) []byte {
	dst = pgdb.AppendArrayHead(dst, oid, len(c.segs))
	for i := range c.segs {
		dst = element(dst, &c.segs[i])
	}
	return dst
}

func (c column) appendPartition(dst []byte, s *PushSegment) []byte {
	if !c.known || s.PartitionID == uuid.Nil {
		return pgdb.AppendNull(dst)
	}
	return pgdb.AppendElement(dst, s.PartitionID[:])
}

// appendSuspects writes the positions or the offsets of the suspect rows.
func (c column) appendSuspects(dst []byte) []byte {
	if c.kind == suspectSegColumn {
		dst = pgdb.AppendArrayHead(dst, pgdb.OIDInt4, c.suspects())
	} else {
		dst = pgdb.AppendArrayHead(dst, pgdb.OIDInt8, c.suspects())
	}
	for i := range c.segs {
		for _, base := range c.segs[i].Suspects {
			if c.kind == suspectSegColumn {
				dst = pgdb.AppendInt4(dst, i+1)
			} else {
				dst = pgdb.AppendInt8(dst, base)
			}
		}
	}
	return dst
}
