package settle_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/wire"
)

func (f *fakeStore) OwnedPartitions(_ context.Context, tenant uuid.UUID, partitions []uuid.UUID) (owned []uuid.UUID, err error) {
	f.asked = append(f.asked, partitions)
	for _, id := range partitions {
		if f.owners[id] == tenant {
			owned = append(owned, id)
		}
	}
	return owned, f.ownerErr
}

func (f *fakeStore) HasOtherTenants(context.Context) (bool, error) {
	return len(f.owners) > 0, f.ownerErr
}

// twoTenants returns a service for which pid1 is the caller's and pid2 another tenant's.
func twoTenants(t *testing.T, cfg settle.Config) *bundle {
	t.Helper()
	b := buildWith(t, cfg)
	b.store.owners = map[uuid.UUID]uuid.UUID{pid1: tenant, pid2: uuid.New()}
	return b
}

func TestForeignPartitionsReachNoPath(t *testing.T) {
	t.Parallel()
	b, missing := twoTenants(t, settle.Config{Tenancy: true}), uuid.New()
	b.delivered(pid2, "theirs", 0, "a")
	results := b.ack(t, item("a", pid2, wire.AckCompleted, "theirs"), item("a", missing, wire.AckCompleted, "theirs"),
		item("b", pid2, wire.AckDLQ, ""), item("c", pid1, wire.AckRetry, "ours"))
	require.Equal(t, []wire.AckResult{
		{Index: 0, TransactionID: "a", Code: wire.CodeConsumerNotFound, Error: "consumer not found"}, {Index: 1, TransactionID: "a", Code: wire.CodeConsumerNotFound, Error: "consumer not found"},
		{Index: 2, TransactionID: "b", Code: wire.CodeConsumerNotFound, Error: "consumer not found"}, {Index: 3, TransactionID: "c", Success: true},
	}, results)
	require.Equal(t, [][]uuid.UUID{{pid2, missing, pid1}}, b.store.asked, "one query for the request")
	require.Len(t, b.store.calls, 1)
	require.Empty(t, b.store.full)

	b.store.renewed = 1
	extended, err := b.svc.Extend(t.Context(), tenant, "theirs", 60, nil)
	require.NoError(t, err)
	require.Equal(t, wire.ExtendResult{LeaseID: "theirs"}, extended)
	require.Nil(t, b.store.renewal)
	require.True(t, b.known(pid2, "theirs", "a"), "the owner keeps its batch")
}

func TestOnlyOwnershipIsCached(t *testing.T) {
	t.Parallel()
	b := twoTenants(t, settle.Config{Tenancy: true})
	both := wire.AckRequest{Items: []wire.AckItem{item("a", pid1, wire.AckRetry, "w"), item("a", pid2, wire.AckRetry, "w")}}
	b.ack(t, both.Items...)
	b.ack(t, both.Items...)
	results, err := b.svc.Ack(t.Context(), b.store.owners[pid2], both)
	require.NoError(t, err)
	require.Equal(t, []bool{false, true}, []bool{results[0].Success, results[1].Success}, "an entry counts for its own tenant only")
	require.Equal(t, [][]uuid.UUID{{pid1, pid2}, {pid2}, {pid1, pid2}}, b.store.asked)
}

func TestOwnershipCacheIsBounded(t *testing.T) {
	t.Parallel()
	for size, queries := range map[int]int{2: 2, 1: 4} {
		b := twoTenants(t, settle.Config{Tenancy: true, Owners: size})
		b.store.owners[pid2] = tenant
		for _, id := range []uuid.UUID{pid1, pid2, pid1, pid2} {
			require.True(t, b.ack(t, item("a", id, wire.AckRetry, "w"))[0].Success)
		}
		require.Len(t, b.store.asked, queries, "%d entries", size)
	}
}

func TestFailedOwnershipCheckIsAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, cause := range []error{pgdb.ErrPool, &pgconn.PgError{Code: "22000"}} {
			b := twoTenants(t, settle.Config{Tenancy: true})
			b.store.ownerErr = cause
			b.delivered(pid1, "w", 0, "a")
			results, err := b.svc.Ack(t.Context(), tenant, wire.AckRequest{Items: []wire.AckItem{item("a", pid1, wire.AckCompleted, "w")}})
			require.ErrorIs(t, err, settle.ErrUnavailable)
			require.False(t, results[0].Success)
			_, err = b.svc.Extend(t.Context(), tenant, "w", 60, nil)
			require.ErrorIs(t, err, cause)
			require.Empty(t, b.store.full)
			require.Nil(t, b.store.renewal)
		}
	})
}

func TestWithoutTenancyOwnershipIsCheckedOnlyIfOtherTenantsMayExist(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		owners  map[uuid.UUID]uuid.UUID
		err     error
		queries int
	}{
		"none":    {},
		"some":    {owners: map[uuid.UUID]uuid.UUID{pid2: uuid.New()}, queries: 1},
		"unknown": {err: &pgconn.PgError{Code: "22000"}, queries: 1},
	} {
		b := setup(t)
		b.store.owners, b.store.ownerErr = c.owners, c.err
		require.NoError(t, b.svc.Start(t.Context()))
		b.store.ownerErr = nil
		require.Equal(t, c.queries == 0, b.ack(t, item("a", pid2, wire.AckRetry, "w"))[0].Success, name)
		require.Len(t, b.store.asked, c.queries, name)
	}
}
