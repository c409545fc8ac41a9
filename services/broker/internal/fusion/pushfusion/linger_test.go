package pushfusion_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/fusion/pushfusion"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

const (
	commit    = time.Millisecond
	maxGather = 10 * time.Millisecond
)

// lingering runs a test on a fake clock, with a database whose calls take time.
func lingering(t *testing.T, most time.Duration, test func(t *testing.T, r *rig)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := setup(t, false, pushfusion.Config{MaxGather: most}, admission.Config{})
		r.db.takes = commit
		test(t, r)
		r.pending.Wait()
		require.Zero(t, pushfusion.Partitions(r.fuser))
	})
}

// produce lets producers push for some rounds, each pausing a little longer than
// the one before. It returns the sizes of the bundles.
func (r *rig) produce(producers, rounds int, partition func() string) (sizes []int) {
	for p := range producers {
		r.pending.Go(func() {
			for n := range rounds {
				time.Sleep(time.Duration(p+1) * 37 * time.Microsecond)
				r.fuser.Push(context.Background(), []pushfusion.Part{part(partition(), fmt.Sprint(p, "/", n))})
			}
		})
	}
	r.pending.Wait()
	for _, c := range r.db.seen {
		size := 0
		for _, s := range c.segments {
			size += s.Count
		}
		sizes = append(sizes, size)
	}
	return sizes
}

// primeWith writes one bundle with that many requests for partition "a".
func (r *rig) primeWith(requests int) {
	for range 1 + requests {
		r.push(part("a", uuid.NewString()))
		synctest.Wait()
	}
	r.pending.Wait()
	synctest.Wait()
}

// lingers returns how long simultaneous requests wait for their bundle.
func (r *rig) lingers(requests ...pushfusion.Part) time.Duration {
	began := time.Now()
	for _, p := range requests {
		r.push(p)
	}
	r.pending.Wait()
	synctest.Wait()
	return time.Since(began) - commit
}

func several(requests int) (parts []pushfusion.Part) {
	for i := range requests {
		parts = append(parts, part("a", strconv.Itoa(i)))
	}
	return parts
}

func TestAProducerThatIsAloneNeverWaits(t *testing.T) {
	lingering(t, maxGather, func(t *testing.T, r *rig) {
		for range 20 {
			require.Zero(t, r.lingers(part("a", "1")))
		}
	})
}

func TestProducersOfOneBundleShareTheNext(t *testing.T) {
	t.Parallel()
	for name, partition := range map[string]func() string{"one partition": func() string { return "a" }, "new partitions": uuid.NewString} {
		t.Run(name, func(t *testing.T) {
			lingering(t, maxGather, func(t *testing.T, r *rig) {
				for _, size := range r.produce(30, 20, partition)[5:15] {
					require.Equal(t, 30, size)
				}
			})
		})
	}
}

func TestConditionsThatEndLingering(t *testing.T) {
	t.Parallel()
	much := part("a", "1")
	much.Messages[0].Frame.Payload = make([]byte, 96<<10)
	for name, c := range map[string]struct {
		most, rest time.Duration
		expected   int
		come       []pushfusion.Part
		want       time.Duration
	}{
		"all have come":                  {maxGather, 0, 30, several(30), 0},
		"an idle gap after the majority": {maxGather, 0, 30, several(16), commit},
		"the limit":                      {maxGather, 0, 30, several(15), maxGather},
		"the limit for few producers":    {maxGather, 0, 3, several(1), 3 * commit},
		"what a rest has left of it":     {maxGather, maxGather - 1, 30, several(1), 1},
		"enough bytes":                   {maxGather, 0, 30, []pushfusion.Part{much}, 0},
		"switched off":                   {0, 0, 30, several(1), 0},
	} {
		t.Run(name, func(t *testing.T) {
			lingering(t, c.most, func(t *testing.T, r *rig) {
				r.primeWith(c.expected)
				time.Sleep(c.rest)
				require.Equal(t, c.want, r.lingers(c.come...))
			})
		})
	}
}

func TestBytesThatArriveSlowlyDoNotEndLingering(t *testing.T) {
	lingering(t, maxGather, func(t *testing.T, r *rig) {
		for n := range 200 {
			quarter := part("a", strconv.Itoa(n))
			quarter.Messages[0].Frame.Payload = make([]byte, 24<<10)
			r.push(quarter)
			time.Sleep(commit*3/4 + 1)
		}
		r.pending.Wait()
		require.Less(t, len(r.db.seen), 200/4, "four of them are enough for a bundle")
	})
}
