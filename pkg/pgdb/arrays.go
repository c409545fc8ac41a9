package pgdb

import (
	"encoding/binary"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
)

// Array is a query argument that encodes itself as a binary one-dimensional array. It avoids pgx's
// generic encoder, which uses reflection for every element and grows its buffer from zero for every
// statement, copying the blobs of a push several times.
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

// acceptArrays registers codecs that encode Array arguments and the most common slice types without
// reflection.
func acceptArrays(m *pgtype.Map) {
	acceptArray(m, pgtype.TextArrayOID, AppendElement[string])
	acceptArray(m, pgtype.Int4ArrayOID, AppendInt4[int32])
	acceptArray(m, pgtype.Int8ArrayOID, AppendInt8)
	acceptArray(m, pgtype.BoolArrayOID, func(dst []byte, v bool) []byte {
		if v {
			return AppendElement(dst, "\x01")
		}
		return AppendElement(dst, "\x00")
	})
	acceptArray(m, pgtype.UUIDArrayOID, func(dst []byte, id uuid.UUID) []byte { return AppendElement(dst, id[:]) })
	acceptArray(m, pgtype.ByteaArrayOID, func(dst, v []byte) []byte {
		if v == nil {
			return AppendNull(dst)
		}
		return AppendElement(dst, v)
	})
}

func acceptArray[T any](m *pgtype.Map, oid uint32, element func(dst []byte, v T) []byte) {
	t, ok := m.TypeForOID(oid)
	if !ok {
		return
	}
	if codec, ok := t.Codec.(*pgtype.ArrayCodec); ok {
		m.RegisterType(&pgtype.Type{Name: t.Name, OID: oid, Codec: &arrayCodec[T]{codec, element}})
	}
}

// arrayCodec extends pgx's array codec with an encode plan for Array and []T.
type arrayCodec[T any] struct {
	*pgtype.ArrayCodec
	element func(dst []byte, v T) []byte
}

// PlanEncode returns c for an Array or []T in binary format, and pgx's plan otherwise.
func (c *arrayCodec[T]) PlanEncode(m *pgtype.Map, oid uint32, format int16, value any) pgtype.EncodePlan {
	switch value.(type) {
	case Array, []T:
		if format == pgtype.BinaryFormatCode {
			return c
		}
	}
	return c.ArrayCodec.PlanEncode(m, oid, format, value)
}

// arrayRoom is the number of bytes preallocated for the header and for each element. It fits a UUID
// in text form.
const arrayRoom = 40

// Encode appends an Array or a []T. pgx encodes nil as NULL without calling it.
func (c *arrayCodec[T]) Encode(value any, buf []byte) ([]byte, error) {
	list, ok := value.([]T)
	if !ok {
		return value.(Array).AppendArray(buf), nil
	}
	buf = AppendArrayHead(slices.Grow(buf, arrayRoom*(1+len(list))), c.ElementType.OID, len(list))
	for _, v := range list {
		buf = c.element(buf, v)
	}
	return buf, nil
}
