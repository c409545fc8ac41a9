package pgdb

import (
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
)

// acceptUUIDs registers a codec that sends a uuid.UUID as raw bytes. By default pgx treats it as a
// driver.Valuer, formats it as text, fails to send that in binary and parses it again.
func acceptUUIDs(m *pgtype.Map) {
	m.RegisterType(&pgtype.Type{Name: "uuid", OID: pgtype.UUIDOID, Codec: uuidCodec{}})
}

// uuidCodec extends pgx's UUID codec with an encode plan for uuid.UUID.
type uuidCodec struct{ pgtype.UUIDCodec }

// PlanEncode returns c for a uuid.UUID in binary format, and pgx's plan otherwise.
func (c uuidCodec) PlanEncode(m *pgtype.Map, oid uint32, format int16, value any) pgtype.EncodePlan {
	if _, ok := value.(uuid.UUID); ok && format == pgtype.BinaryFormatCode {
		return c
	}
	return c.UUIDCodec.PlanEncode(m, oid, format, value)
}

// Encode appends a uuid.UUID.
func (uuidCodec) Encode(value any, buf []byte) ([]byte, error) {
	id := value.(uuid.UUID)
	return append(buf, id[:]...), nil
}
