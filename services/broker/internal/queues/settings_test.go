package queues_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/queues"
)

// database numbers its reads in LeaseTime, so that a result shows which read it came from.
type database struct {
	reads  int
	during func()
	now    time.Time
}

func (d *database) QueueSettings(context.Context, uuid.UUID, string) (queues.Stored, bool, error) {
	d.reads++
	if d.during != nil {
		d.during()
	}
	return queues.Stored{QueueSettings: queues.QueueSettings{LeaseTime: d.reads}}, true, nil
}

func setup(t *testing.T) (*queues.Settings, *database, func(queue string) int) {
	t.Parallel()
	d := &database{now: time.Unix(1, 0)}
	// An hour is more than the cache allows.
	c := queues.NewSettings(queues.SettingsConfig{MaxAge: time.Hour, Now: func() time.Time { return d.now }}, d)
	return c, d, func(queue string) int {
		q, err := c.Get(t.Context(), uuid.Nil, queue)
		require.NoError(t, err)
		return q.LeaseTime
	}
}

func TestOptionsAreCachedUntilTheyExpireOrChange(t *testing.T) {
	c, d, get := setup(t)
	require.Equal(t, 1, get("q"))
	d.now = d.now.Add(queues.SettingsAgeDefault - 1)
	c.QueueChanged(uuid.Nil, "other", false)
	c.QueueChanged(uuid.UUID{1}, "q", false)
	require.Equal(t, 1, get("q"))
	d.now = d.now.Add(1)
	require.Equal(t, 2, get("q"))
	c.QueueChanged(uuid.Nil, "q", false)
	require.Equal(t, 3, get("q"))
}

func TestAReadThatOverlapsAChangeIsNotCached(t *testing.T) {
	c, d, get := setup(t)
	d.during = func() { c.QueueChanged(uuid.Nil, "q", false) }
	require.Equal(t, 1, get("q"))
	d.during = nil
	require.Equal(t, 2, get("q"))
}

func TestOnlyOneCallerIsAskedToRefresh(t *testing.T) {
	c, d, get := setup(t)
	get("q")
	d.now = d.now.Add(queues.SettingsAgeDefault)
	for _, want := range []bool{true, false} {
		q, refresh := c.Last(uuid.Nil, "q")
		require.Equal(t, want, refresh)
		require.Equal(t, 1, q.LeaseTime)
	}
}

func TestTheOldestQueueIsDroppedBeyondTheLimit(t *testing.T) {
	_, _, get := setup(t)
	for i := range queues.MaxQueues {
		get(strconv.Itoa(i))
	}
	require.Equal(t, 1, get("0"))
	get("one more")
	require.Equal(t, queues.MaxQueues+2, get("1"))
}
