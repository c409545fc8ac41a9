package store

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestTheSignatureOfAnEncryptedErrorIsThatOfSQL(t *testing.T) {
	t.Parallel()
	s := New(pgtest.New(t))
	for _, text := range []string{
		"", " a \t b\n", "order 17 of 0B9f1c2e-7c3b-4f69-a1d4-52e08b96c7f3", "0xdeadbeef00112233 12345678901234567 xdeadbeef001122334",
		"at 2026-01-02T03:04:05.678+01:00 and 2026-01-02", strings.Repeat("ü", 200),
	} {
		var signature, hidden string
		require.NoError(t, sqlcall.ForAll(s.db).Row(t.Context(), "test", `SELECT queen.dlq_signature_v1($1), queen.hidden_error_v1('{}')`, []any{text}, &signature, &hidden))
		require.Equal(t, signature, listing.Signature(text))
		require.Equal(t, sealedErrorText, hidden)
	}
}
