package kv_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestBrokerAndDatabaseAgreeOnTheSizeOfAValue(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	for sent, compact := range map[string]string{
		"[ 1 ,\n\t2 ]":                           `[1,2]`,
		`{"a": {"b": [true, false, null]}}`:      `{"a":{"b":[true,false,null]}}`,
		`{"a, b: c": ", : "}`:                    `{"a, b: c":", : "}`,
		`["\\", " ", "\" ", "\\\" ", "\\u00e9"]`: `["\\"," ","\" ","\\\" ","\\u00e9"]`,
		`"\u0041\u00e9\u20ac\ud83d\ude00\/"`:     `"Aé€😀/"`,
		`"\u000a\u0022\u005c\u0001\u007f\t"`:     `"\n\"\\\u0001` + "\x7f" + `\t"`,
		`[0, -0, -0.0, 0e5, 0e-2, 1.50, -12]`:    `[0,0,0.0,0,0.00,1.50,-12]`,
		`[1e3, -1.5E+2, 1e-3, 0.05e1, 0.05e3]`:   `[1000,-150,0.001,0.5,50]`,
		`[100e-2, 1.2345e2, -10.01e-3]`:          `[1.00,123.45,-0.01001]`,
		`""`:                                     `""`,
		`7`:                                      `7`,
	} {
		demand, err := kv.Inspect(json.RawMessage(`[{"op":"put","value":`+sent+`}]`), brokertest.Defaults(config.KVLimits{}), false)
		require.NoError(t, err)
		require.EqualValues(t, len(compact), demand.Bytes, "the broker's size of %s", sent)
		var size int
		require.NoError(t, db.Do(t.Context(), "measure", func(ctx context.Context, conn *pgx.Conn) error {
			return conn.QueryRow(ctx, `SELECT queen.kv_value_size_v1($1::TEXT::JSONB)`, sent).Scan(&size)
		}))
		require.Equal(t, len(compact), size, "the database's size of %s", sent)
	}
}
