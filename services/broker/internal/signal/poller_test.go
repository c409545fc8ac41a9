package signal

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/hotlist"
)

var quiet = slog.New(slog.DiscardHandler)

// runFor runs polls on the clock of a synctest bubble.
func runFor(t *testing.T, d time.Duration, polls ...Poll) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	require.NoError(t, RunPolls(ctx, quiet, polls...))
}

func TestPollsRunIndependentlyAndWithinTheirShare(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var quick, failing, slow, stuck, kicked int
		poll := func(runs *int, takes time.Duration, err error) Poll {
			return Poll{Every: 100 * time.Millisecond, Share: 10, Run: func(context.Context) error {
				*runs++
				time.Sleep(takes)
				return err
			}}
		}
		kicks, onDemand := make(chan struct{}, 1), poll(&kicked, 0, nil)
		kicks <- struct{}{}
		onDemand.Every, onDemand.Kicks = 0, kicks
		runFor(t, 10*time.Second+50*time.Millisecond, poll(&quick, time.Millisecond, nil), poll(&failing, 0, errors.New("down")),
			poll(&slow, 50*time.Millisecond, nil), poll(&stuck, 4*time.Second, nil), onDemand)
		require.Equal(t, []int{100, 100, 1}, []int{quick, failing, kicked})
		require.Equal(t, 20, slow)
		require.Equal(t, 2, stuck, "its rest is limited")
	})
}

func TestAFailingPollWarnsOnceAMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		ctx, cancel := context.WithTimeout(t.Context(), warnEvery*3/2)
		defer cancel()
		require.NoError(t, RunPolls(ctx, slog.New(slog.NewTextHandler(&log, nil)),
			Poll{Name: "receives", Every: time.Second, Run: func(context.Context) error { return errors.New("permission denied") }}))
		require.Regexp(t, `^(.* level=WARN .*receives.*permission denied.*\n){2}$`, log.String())
	})
}

// asked is a ChangeStore that records its questions.
type asked struct {
	questions []Question
	changes   []Change
	err       error
}

func (a *asked) Changes(_ context.Context, q Question) ([]Change, error) {
	a.questions = append(a.questions, q)
	return a.changes, a.err
}

func TestTheQuickPollStandsInForASweepersHints(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db, hinted, waiting, woken := &asked{}, false, 0, []string{}
		c := NewChanges(ChangesDeps{
			Store: db, Wake: func(_ uuid.UUID, queue, partition string) { woken = append(woken, queue+"/"+partition) },
			Hinted: func() bool { return hinted }, Waiting: func() int { return waiting }, Topics: func() int { return waiting },
			HotList: hotlist.New(config.Hotlist{}, hotlist.Deps{Meter: noop.Meter{}}), Meter: noop.Meter{},
		})
		const once = quickEvery + time.Millisecond
		runFor(t, time.Minute, c.Polls()...)
		require.Empty(t, db.questions, "no pop waits")
		hinted, waiting = true, 1
		runFor(t, time.Minute, c.Polls()...)
		require.Empty(t, db.questions, "a sweeper sends hints")

		hinted, db.changes = false, []Change{{Queue: "q", Partitions: []string{"a", "b"}}}
		runFor(t, once, c.Polls()...)
		require.Equal(t, []string{"q/a", "q/b"}, woken)

		db.err = errors.New("down")
		runFor(t, once, c.Polls()...)
		runFor(t, once, c.Polls()...)
		require.Len(t, db.questions, 3)
		require.Equal(t, 2*quickEvery+quickMargin, db.questions[2].Window, "it reads back to the last poll that succeeded")
	})
}
