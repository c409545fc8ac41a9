package sqs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

func TestARequestThatTheDatabaseRejectsFailsNoOtherInItsTransaction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const requests, bad = 9, 5
		rejected, largest := &pgconn.PgError{Code: "22001"}, 0
		s := &Service{Core: &core.Core{Admission: brokertest.Admission(limits.AdmissionConfig{})}}
		doubling := newShared(s, "test", func(_ context.Context, numbers []int) (doubled []int, _ error) {
			largest = max(largest, len(numbers))
			time.Sleep(time.Millisecond) // the others arrive meanwhile
			for _, n := range numbers {
				if n == bad {
					return nil, rejected
				}
				doubled = append(doubled, 2*n)
			}
			return doubled, nil
		}, nil)
		results, errs := make([]int, requests), make([]error, requests)
		var callers sync.WaitGroup
		for n := range requests {
			callers.Go(func() { results[n], errs[n] = doubling.do(t.Context(), n) })
			synctest.Wait()
		}
		callers.Wait()
		require.Equal(t, requests-1, largest)
		require.Equal(t, []int{0, 2, 4, 6, 8, 0, 12, 14, 16}, results)
		require.ErrorIs(t, errs[bad], rejected)
		require.NoError(t, errors.Join(slices.Delete(errs, bad, bad+1)...))
	})
}
