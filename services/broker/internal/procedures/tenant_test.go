package procedures_test

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest/calls"
	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// tenantParameters returns the names of the functions in the files of database calls that have a parameter "tenant".
func tenantParameters(t *testing.T) (names []string) {
	t.Helper()
	var files []string
	for _, pattern := range []string{"../../../internal/store/*.go", "../*/store*.go", "../features/*/store*.go"} {
		found, err := filepath.Glob(pattern)
		require.NoError(t, err)
		files = append(files, found...)
	}
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if ok && slices.ContainsFunc(fn.Type.Params.List, func(p *ast.Field) bool {
				return slices.ContainsFunc(p.Names, func(id *ast.Ident) bool { return id.Name == "tenant" })
			}) {
				names = append(names, fn.Name.Name)
			}
		}
	}
	return names
}

// addRows gives every slice of structs in v one element, and reports whether v has a field Tenant.
func addRows(v reflect.Value) (hasTenant bool) {
	switch {
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		return addRows(v.Index(0))
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && (addRows(value) || field.Name == "Tenant") {
				hasTenant = true
			}
		}
	}
	return hasTenant
}

// The store has no pool, so a method that goes on without its tenant panics.
func TestTheStoreRejectsEveryCallWithoutATenant(t *testing.T) {
	t.Parallel()
	named, checked := tenantParameters(t), 0
	for method, call := range reflect.ValueOf(calls.New(new(pgdb.DB))).Methods() {
		hasTenant := slices.Contains(named, method.Name)
		args := []reflect.Value{reflect.ValueOf(t.Context())}
		for i := 1; i < call.Type().NumIn(); i++ {
			args = append(args, reflect.New(call.Type().In(i)).Elem())
			if args[i].Kind() == reflect.Pointer {
				args[i].Set(reflect.New(args[i].Type().Elem()))
			}
			hasTenant = addRows(args[i]) || hasTenant
		}
		if !hasTenant {
			continue
		}
		checked++
		var out []reflect.Value
		require.NotPanics(t, func() { out = call.Call(args) }, "%s must use sqlcall.For", method.Name)
		err, _ := reflect.TypeAssert[error](out[len(out)-1])
		require.ErrorIs(t, err, sqlcall.ErrNoTenant, method.Name)
		require.Equal(t, sqlcall.Permanent, sqlcall.Classify(err))
		require.False(t, sqlcall.Ambiguous(err))
	}
	require.Greater(t, checked, 60)
}

func TestOneSegmentWithoutATenantFailsItsBundle(t *testing.T) {
	t.Parallel()
	b := setup(t)
	zero := segment("q", "p", 1)
	zero.Tenant = uuid.Nil
	_, err := b.store.PushBundle(t.Context(), []store.PushSegment{segment("q", "p", 2), zero}, store.WaitForLocks)
	require.ErrorIs(t, err, sqlcall.ErrNoTenant)
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.queues`))
}

// tenantPartition creates the partition q/p of a tenant.
func (b *bench) tenantPartition(tenant uuid.UUID) uuid.UUID {
	b.t.Helper()
	s := segment("q", "p", 1)
	s.Tenant = tenant
	return b.Queued(s).PartitionID
}

func TestOwnership(t *testing.T) {
	t.Parallel()
	b, other := setup(t), uuid.New()
	ours := b.tenantPartition(store.DefaultTenant())
	found, err := b.store.HasOtherTenants(t.Context())
	require.NoError(t, err)
	require.False(t, found)

	theirs := b.tenantPartition(other)
	found, err = b.store.HasOtherTenants(t.Context())
	require.NoError(t, err)
	require.True(t, found)
	for tenant, want := range map[uuid.UUID][]uuid.UUID{store.DefaultTenant(): {ours}, other: {theirs}, uuid.New(): nil} {
		owned, err := b.store.OwnedPartitions(t.Context(), tenant, []uuid.UUID{ours, uuid.New(), theirs})
		require.NoError(t, err)
		require.ElementsMatch(t, want, owned)
	}
}

// Until a second tenant has a queue, tenancy changes nothing for the default one.
func TestDefaultTenantUnderTenancy(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const on, off = true, false
	observe := func(tenancy bool) (queues, tracedMissing any) {
		trace := browse.TraceRecord{Tenant: store.DefaultTenant(), Tenancy: tenancy, PartitionID: uuid.NewString(), TransactionID: "t", Data: json.RawMessage(`1`)}
		return read[document](t)(b.store.Overview(t.Context(), sqlcall.WholeTenant(store.DefaultTenant()), tenancy))["queues"], read[document](t)(b.store.RecordTrace(t.Context(), trace))["success"]
	}
	expect := func(tenancy bool, queues float64, tracedMissing bool) {
		t.Helper()
		gotQueues, gotTraced := observe(tenancy)
		require.Equal(t, []any{queues, tracedMissing}, []any{gotQueues, gotTraced})
	}
	b.tenantPartition(store.DefaultTenant())
	expect(on, 1, true)
	b.tenantPartition(uuid.New())
	expect(on, 1, false)
	expect(off, 2, true)
}
