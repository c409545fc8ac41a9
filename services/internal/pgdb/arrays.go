package pgdb

import (
	"encoding/binary"

	"github.com/jackc/pgx/v5/pgtype"
)

// Array is a query argument that encodes itself as a binary one-dimensional array, with the Append
// functions of this package.
//
// Deprecated: Pass a slice, which pgx encodes.
type Array interface {
	// AppendArray appends the array to dst.
	AppendArray(dst []byte) []byte
}

// OIDs of the supported element types.
const (
	OIDBytea = pgtype.ByteaOID
	OIDText  = pgtype.TextOID
	OIDInt4  = pgtype.Int4OID
	OIDInt8  = pgtype.Int8OID
	OIDUUID  = pgtype.UUIDOID
)

// AppendArrayHead appends the header of an array of n elements. Each element follows as a four-byte
// big-endian length and its binary form. A length of -1 means NULL.
func AppendArrayHead(dst []byte, element uint32, n int) []byte {
	dimensions := uint32(1)
	if n == 0 {
		dimensions = 0
	}
	dst = binary.BigEndian.AppendUint32(dst, dimensions)
	dst = binary.BigEndian.AppendUint32(dst, 1) // there may be NULLs
	dst = binary.BigEndian.AppendUint32(dst, element)
	if n > 0 {
		dst = binary.BigEndian.AppendUint32(dst, uint32(n))
		dst = binary.BigEndian.AppendUint32(dst, 1) // the first index
	}
	return dst
}

// AppendElement appends a text, bytes or a UUID as an element of an array.
func AppendElement[T string | []byte](dst []byte, v T) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(v))), v...)
}

// AppendNull appends a NULL element.
func AppendNull(dst []byte) []byte { return binary.BigEndian.AppendUint32(dst, ^uint32(0)) }

// AppendInt4 appends an int4 element.
func AppendInt4[T int | int32](dst []byte, v T) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, 4), uint32(int32(v)))
}

// AppendInt8 appends an int8 element.
func AppendInt8(dst []byte, v int64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(dst, 8), uint64(v))
}

// acceptArrays registers codecs that encode Array arguments.
func acceptArrays(m *pgtype.Map) {
	for _, oid := range []uint32{pgtype.TextArrayOID, pgtype.Int4ArrayOID, pgtype.Int8ArrayOID, pgtype.BoolArrayOID, pgtype.UUIDArrayOID, pgtype.ByteaArrayOID} {
		if t, ok := m.TypeForOID(oid); ok {
			m.RegisterType(&pgtype.Type{Name: t.Name, OID: oid, Codec: arrayCodec{t.Codec}})
		}
	}
}

// arrayCodec extends pgx's array codec with an encode plan for Array.
type arrayCodec struct{ pgtype.Codec }

// PlanEncode returns c for an Array in binary format, and pgx's plan otherwise.
func (c arrayCodec) PlanEncode(m *pgtype.Map, oid uint32, format int16, value any) pgtype.EncodePlan {
	if _, ok := value.(Array); ok && format == pgtype.BinaryFormatCode {
		return c
	}
	return c.Codec.PlanEncode(m, oid, format, value)
}

// Encode appends an Array.
func (arrayCodec) Encode(value any, buf []byte) ([]byte, error) {
	return value.(Array).AppendArray(buf), nil
}
