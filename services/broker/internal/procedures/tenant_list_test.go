package procedures_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/tenants"
	"github.com/queenmq/queen/services/internal/store"
)

func (b *bench) described(tenant uuid.UUID) map[string]any {
	doc, err := b.store.DescribeTenant(b.t.Context(), tenant)
	require.NoError(b.t, err)
	return object(b.t, doc)
}

func (b *bench) addKeys(tenant uuid.UUID, n int) {
	b.Exec(`INSERT INTO queen.kv (tenant_id, namespace, key, value, version) SELECT $1, 'n', gen_random_uuid(), '1', 1 FROM generate_series(1, $2::INT)`, tenant, n)
}

// listTenants follows the pages to the end.
func (b *bench) listTenants(f tenants.TenantFilter) (ids []string, pages int) {
	for {
		doc, err := b.store.TenantPage(b.t.Context(), f)
		require.NoError(b.t, err)
		var page struct {
			Tenants []struct{ ID string }
			Next    uuid.UUID
		}
		require.NoError(b.t, json.Unmarshal(doc, &page))
		for _, tenant := range page.Tenants {
			ids = append(ids, tenant.ID)
		}
		if pages, f.After = pages+1, page.Next; page.Next == uuid.Nil {
			return ids, pages
		}
	}
}

func TestATenantWithOneRowOfAnyKindIsListed(t *testing.T) {
	t.Parallel()
	b, former := setup(t), uuid.New()
	want := []string{store.DefaultTenant().String(), former.String()}
	b.Exec(`INSERT INTO queen.queues (tenant_id, former_tenant_id, name) VALUES (queen.deleted_tenant_v1(), $1, 'q')`, former)
	for table, insert := range tenantInserts {
		want = append(want, uuid.NewString())
		b.Exec(`INSERT INTO `+table+` `+insert, want[len(want)-1])
	}
	slices.Sort(want)
	for _, state := range []string{"", "active"} {
		for limit, wantPages := range map[int]int{1: len(want), len(want) - 1: 2, len(want): 1} {
			ids, pages := b.listTenants(tenants.TenantFilter{Limit: limit, State: state})
			require.Equal(t, want, ids)
			require.Equal(t, wantPages, pages)
		}
	}
}

func TestAPageOfActiveTenantsEndsAmongManySuspendedOnes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.addKeys(uuid.Max, 1)
	for i, more := range []int{9990, 10} {
		b.Exec(`INSERT INTO queen.suspended_tenants (tenant_id) SELECT gen_random_uuid() FROM generate_series(1, $1::INT)`, more)
		ids, pages := b.listTenants(tenants.TenantFilter{Limit: 100, State: "active"})
		require.Equal(t, []string{store.DefaultTenant().String(), uuid.Max.String()}, ids)
		require.Equal(t, i+1, pages)
	}
}

func TestTheKeysOfALargeTenantComeFromTheLastMeasurement(t *testing.T) {
	t.Parallel()
	b, tenant := setup(t), uuid.New()
	b.Exec(`INSERT INTO queen.kv_usage (tenant_id, computed_at, kv_rows, kv_bytes) VALUES ($1, now(), 5000, 70)`, tenant)
	b.addKeys(tenant, 999)
	require.EqualValues(t, 999, b.described(tenant)["keys"])
	b.addKeys(tenant, 1)
	require.EqualValues(t, 5000, b.described(tenant)["keys"])
	require.EqualValues(t, 70, b.described(tenant)["bytes"])
}

func TestTheSizeOfATenantIsEstimatedUntilItIsMeasured(t *testing.T) {
	t.Parallel()
	b, tenant := setup(t), uuid.New()
	b.Exec(`INSERT INTO queen.queues (tenant_id, name) VALUES ($1, 'q')`, tenant)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name) SELECT id, 'p' FROM queen.queues WHERE tenant_id = $1`, tenant)
	const add = `INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
		SELECT p.id, 2 * n, 2 * n + 1, now(), '0123456789' FROM queen.log_partitions AS p, generate_series($1::INT, $2::INT) AS n`
	b.Exec(add, 1, 999)
	require.EqualValues(t, 9990, b.described(tenant)["bytes"])
	require.EqualValues(t, 0, b.described(uuid.New())["bytes"])
	b.Exec(add, 1000, 1500)
	require.EqualValues(t, 10_000, b.described(tenant)["bytes"], "only 1,000 segments are read")
	b.Exec(`INSERT INTO queen.tenant_stats VALUES ($1, 1, 1, 3000, 0, 0, 0, 0)`, tenant)
	require.EqualValues(t, 15_000, b.described(tenant)["bytes"])
	b.Exec(`UPDATE queen.tenant_stats SET retained_bytes = 7`)
	require.EqualValues(t, 7, b.described(tenant)["bytes"])
}
