package sqs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInFlightLimitIsReachedExactlyWithFewCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var limit inFlightLimit
		inFlight, counts := 0, 0
		receive := func() {
			room, err := limit.room(func() (int, error) { counts++; return inFlight, nil })
			require.NoError(t, err)
			limit.add(min(room, 7))
			inFlight += min(room, 7)
		}
		for range maxInFlight / 5 {
			receive()
		}
		require.Equal(t, 120_000, inFlight)
		require.Less(t, counts, 20)

		inFlight -= 3
		time.Sleep(recountPause)
		receive()
		require.Equal(t, 120_000, inFlight)
	})
}

func TestScanStartPassesNoKnownMessageAndExpiresUnderLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var scan scanStart
		left := time.Now().Add(-time.Hour)
		scan.advance(scan.get(), &ReceiveResult{Now: time.Now(), Next: left})
		require.Equal(t, left, scan.get())
		scan.advance(scan.get(), &ReceiveResult{Next: time.Now()})
		require.Equal(t, left, scan.get(), "during a pause")

		time.Sleep(fullScanEvery)
		scan.advance(scan.get(), &ReceiveResult{Now: time.Now()})
		require.Equal(t, time.Now().Add(-commitMargin), scan.get())
		time.Sleep(time.Millisecond)
		require.Zero(t, scan.get())
	})
}
