package pgdb

import (
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
)

// acceptUUIDs makes a session send a uuid.UUID as its bytes. Left to itself pgx takes it
// for a driver.Valuer: it prints it, fails to send the text in binary, and parses it.
func acceptUUIDs(m *pgtype.Map) {
	m.RegisterType(&pgtype.Type{Name: "uuid", OID: pgtype.UUIDOID, Codec: uuidCodec{}})
}

// uuidCodec is that of pgx, and its own plan for a uuid.UUID.
type uuidCodec struct{ pgtype.UUIDCodec }

// PlanEncode prefers the plan of the codec.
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
