package top

import (
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func TestRatesAreDifferencesPerSecond(t *testing.T) {
	t.Parallel()
	read := func(second, retained, consumed, pending, leased int64, retention bool) reading {
		queue := client.Queue{Messages: client.MessageCounts{Total: retained}, Options: client.QueueOptions{RetentionEnabled: &retention}}
		return reading{time.Unix(second, 0), queue, []groupReading{{client.Group{TotalConsumed: consumed, Pending: pending}, leased}}}
	}
	before := read(0, 100, 90, 10, 0, false)
	for name, c := range map[string]struct {
		now  reading
		want []float64
	}{
		"traffic":            {read(2, 140, 110, 30, 6, false), []float64{20, 13, 10}},
		"retention deletes":  {read(2, 50, 110, 30, 6, true), []float64{20, 13, 10}},
		"a seek is no push":  {read(2, 100, 90, 100, 0, false), []float64{0, 0, 0}},
		"a purge is no rate": {read(2, 0, 90, 0, 0, false), []float64{0, 0, 0}},
	} {
		q := compare(before, c.now)
		require.Equal(t, c.want, []float64{*q.Push, *q.Pop, *q.Ack}, name)
	}
	require.Nil(t, compare(reading{}, before).Push)
}

func TestScreenFitsTheTerminal(t *testing.T) {
	t.Parallel()
	frame := Frame{Queues: make([]Queue, 30)}
	frame.Queues[0].Row = Row{Name: strings.Repeat("n", 200), Pending: 12_345_678}
	for _, width := range []int{40, 80, 200} {
		var table, terminal strings.Builder
		p, err := output.New(&table, io.Discard, output.Options{Terminal: true})
		require.NoError(t, err)
		require.NoError(t, Table(p, frame, width))
		require.NoError(t, (&Screen{Terminal: &terminal}).Draw(strings.Repeat("t", 300), table.String(), width, 10))
		lines := strings.Split(terminal.String(), eraseLine)[1:]
		require.Len(t, lines, 10)
		require.Equal(t, "23 more rows", lines[9])
		for _, line := range lines {
			require.LessOrEqual(t, utf8.RuneCountInString(strings.TrimRight(line, "\r\n")), width)
		}
	}
}
