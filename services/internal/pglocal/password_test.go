package pglocal_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
)

func TestAPasswordAlsoProtectsAClusterThatHadNone(t *testing.T) {
	t.Parallel()
	options := pglocal.Options{Dir: folder(t), Fast: true, Seed: seed}
	open, err := pglocal.Start(t.Context(), options)
	require.NoError(t, err)
	withoutPassword := open.URL("postgres")
	require.NoError(t, open.StopImmediate(t.Context()))

	options.Port, options.Password = open.Port(), "it's @ secret"
	server, err := pglocal.Start(t.Context(), options)
	require.NoError(t, err)
	defer func() { require.NoError(t, server.StopImmediate(t.Context())) }()
	_, err = pgx.Connect(t.Context(), withoutPassword)
	require.ErrorContains(t, err, "28P01") // invalid_password
	conn, err := pgx.Connect(t.Context(), server.URL("postgres"))
	require.NoError(t, err)
	require.NoError(t, conn.Close(t.Context()))
}
