package procedures_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
)

func TestEphemeralDeclarations(t *testing.T) {
	t.Parallel()
	b, ctx := setup(t), t.Context()
	first, second := uuid.UUID{15: 1}, uuid.UUID{15: 2}
	for _, d := range []ephemeral.Declaration{{Tenant: second, Queue: "a"}, {Tenant: first, Queue: "b"}, {Tenant: first, Queue: "a"}} {
		_, err := b.store.DeclareEphemeral(ctx, d.Tenant, d.Queue, []byte(`{"maxLength":1}`))
		require.NoError(t, err)
	}
	_, err := b.store.DeclareEphemeral(ctx, first, "a", []byte(`{"ttlSeconds":2}`))
	require.NoError(t, err)
	options, err := b.store.EphemeralOptions(ctx, first, "a")
	require.NoError(t, err)
	require.JSONEq(t, `{"ttlSeconds":2}`, string(options))

	var after ephemeral.Position
	for _, want := range []string{"1a 1b ", "2a ", ""} {
		page, next, err := b.store.EphemeralDeclarations(ctx, after, 2)
		require.NoError(t, err)
		got := ""
		for _, d := range page {
			got += d.Tenant.String()[35:] + d.Queue + " "
		}
		require.Equal(t, want, got)
		after = next
	}
	b.Exec(`DO $$ BEGIN
		ASSERT jsonb_path_query_array(queen.eph_config_list_v1('` + first.String() + `'), '$[*].queue') = '["a","b"]';
	END $$`)

	for _, want := range []bool{true, false} {
		deleted, err := b.store.UndeclareEphemeral(ctx, first, "a")
		require.NoError(t, err)
		require.Equal(t, want, deleted)
	}
	options, err = b.store.EphemeralOptions(ctx, first, "a")
	require.NoError(t, err)
	require.Nil(t, options)
	options, err = b.store.EphemeralOptions(ctx, second, "a")
	require.NoError(t, err)
	require.NotNil(t, options)
}

func TestEphemeralQuotasBeginWithTheSmallest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(`INSERT INTO queen.ephemeral_quota (tenant_id, max_bytes) SELECT gen_random_uuid(), unnest('{NULL,9,3}'::BIGINT[])`)
	quotas, err := b.store.EphemeralQuotas(t.Context(), 2)
	require.NoError(t, err)
	require.Len(t, quotas, 2)
	require.Equal(t, []int64{3, 9}, []int64{*quotas[0].MaxBytes, *quotas[1].MaxBytes})
}
