package e2e_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

type causeSummary struct {
	Total, Examined, CauseCount int
	Queues                      []struct {
		Queue string
		Count int
	}
	Causes []struct {
		Cause, Text, Example string
		Count                int
		Groups               []string
	}
}

func TestOneCauseIsListedRedrivenAndDeleted(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 6)
	for offset, reason := range []string{"timeout after 5 ms", "timeout after 700 ms", "timeout after 9 ms again", "", "", "timeout  after 8 ms"} {
		giveUp(t, b, q, "p", "g", offset, reason)
	}
	// An earlier release stored no cause.
	b.DB.Exec(t, `UPDATE queen.log_dlq SET cause = NULL WHERE partition_id = $1 AND "offset" = 0`, b.DB.PartitionID(t, q, "p"))
	summary, list := "/api/v1/dlq/summary?queue="+q, "/api/v1/dlq?queue="+q

	s := readAs[causeSummary](t, b, summary+"&limit=2")
	require.Equal(t, []int{6, 6, 3, 6}, []int{s.Total, s.Examined, s.CauseCount, s.Queues[0].Count})
	require.Len(t, s.Causes, 2)
	timeouts, silent := s.Causes[0], s.Causes[1]
	require.Equal(t, []any{"timeout after <n> ms", "timeout  after 8 ms", 3, []string{"g"}}, []any{timeouts.Text, timeouts.Example, timeouts.Count, timeouts.Groups})
	require.Equal(t, 2, silent.Count)
	require.Equal(t, 4, readAs[causeSummary](t, b, summary+"&errorContains=timeout").Total)
	require.Len(t, b.DLQ(t, q, "&cause="+timeouts.Cause), 3)
	require.Len(t, b.DLQ(t, q, "&errorContains=700"), 1)

	forecast := b.Delete(t, list+"&dryRun=true&cause="+silent.Cause).Object(t)
	require.Equal(t, []any{2.0, true}, []any{forecast["deleted"], forecast["dryRun"]})
	require.Len(t, b.DLQ(t, q, ""), 6)
	require.EqualValues(t, 2, b.Delete(t, list+"&cause="+silent.Cause).Object(t)["deleted"])
	require.Equal(t, [2]int{3, 0}, redriven(t, b, q, `,"cause":"`+timeouts.Cause+`"`))
	require.EqualValues(t, 0, b.Delete(t, list+"&errorContains=AGAIN").Object(t)["deleted"])
	require.EqualValues(t, 1, b.Delete(t, list+"&errorContains=again").Object(t)["deleted"])
	require.Zero(t, readAs[causeSummary](t, b, summary).Total)

	requireRejectedReads(t, b, map[string]string{list + "&cause=timeout": "32 hexadecimal", summary + "&errorContains=%00": "NUL", summary + "&limit=0": "from 1"})
	requireBadPost(t, b, redrivePath, `{"queue":"q","cause":"x"}`, "32 hexadecimal")
	requireBadPost(t, b, redrivePath, `{"queue":"q","cause":null}`, "is null")
	for more, text := range map[string]string{"&cause=": "is empty", "&errorContains=": "is empty", "&dryRun=perhaps": "true or false"} {
		require.Contains(t, b.Delete(t, list+more).Object(t)["error"], text)
	}
}
