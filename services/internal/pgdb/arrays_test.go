package pgdb_test

import (
	"context"
	"math"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// seven is an array that encodes itself.
type seven struct{}

func (seven) AppendArray(dst []byte) []byte {
	return pgdb.AppendNull(pgdb.AppendInt4(pgdb.AppendArrayHead(dst, pgdb.OIDInt4, 2), 7))
}

func TestArgumentsRoundTrip(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	id := uuid.New()
	for _, c := range []struct {
		typ  string
		arg  any
		want string
	}{
		{"uuid", id, id.String()},
		{"uuid", &id, id.String()},
		{"uuid", uuid.NullUUID{}, "null"},
		{"uuid[]", []uuid.UUID{id, uuid.Nil}, "{" + id.String() + "," + uuid.Nil.String() + "}"},
		{"uuid[]", []uuid.UUID{}, "{}"},
		{"uuid[]", []uuid.UUID(nil), "null"},
		{"text[]", []string{"", "NULL", "é,"}, `{"","NULL","é,"}`},
		{"text[]", []string(nil), "null"},
		{"int[]", []int32{math.MinInt32, 1}, "{-2147483648,1}"},
		{"bigint[]", []int64{-1, math.MaxInt64}, "{-1,9223372036854775807}"},
		{"bigint[]", []int32{-1}, "{-1}"},
		{"boolean[]", []bool{true, false}, "{t,f}"},
		{"int[]", seven{}, "{7,NULL}"},
		{"bytea[]", [][]byte{nil, {}, {1}}, `{NULL,"\\x","\\x01"}`},
	} {
		var got string
		require.NoError(t, db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
			return conn.QueryRow(ctx, "SELECT COALESCE($1::"+c.typ+"::text, 'null')", c.arg).Scan(&got)
		}))
		require.Equal(t, c.want, got, "%#v", c.arg)
	}
}
