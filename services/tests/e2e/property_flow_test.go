package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
)

// limit gives a group its limits, or refills them, while it holds no lease that could be given back later.
func (s *machine) limit() {
	group := s.group()
	for r, c := range s.m.cursors {
		if r.group == group && c.batchEnd >= 0 {
			return
		}
	}
	l, body := modelLimit{used: map[string]int{}}, members{}
	if l.burst = s.number("burst", 0, 12); l.burst > 0 {
		body["ratePerSecond"], body["burst"] = json.Number(daily), l.burst
	}
	if l.partitionBurst = s.number("partitionBurst", 0, 6); l.partitionBurst > 0 {
		body["partitionRatePerSecond"], body["partitionBurst"] = json.Number(daily), l.partitionBurst
	}
	path := s.route(reader{"", group}, "limits")
	s.exec(`UPDATE queen.log_consumers c SET limited_until = NULL FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
		WHERE p.id = c.partition_id AND q.name = $1 AND c.consumer_group = $2`, group)
	s.call(http.MethodDelete, path, "")
	if len(body) > 0 {
		s.m.seen["limit"]++
		s.call(http.MethodPut, path, mustJSON(s.rt.test, body))
	}
	s.m.limits[group] = l
}

func (s *machine) call(method, path, body string) {
	res, err := s.b.Call(s.ctx, method, path, []byte(body))
	require.NoError(s.rt, err)
	require.Equal(s.rt, http.StatusOK, res.Status, "%s %s: %s", method, path, res)
}

// askAbout compares the present state of a wait for each message of a partition, and for all of them.
func (s *machine) askAbout() {
	r := s.target(false)
	state := func(body members) string {
		var result struct{ State string }
		body["partition"], body["timeout"] = r.partition, 0
		s.post(s.route(reader{"", r.group}, "wait"), body, http.StatusOK, &result)
		s.m.seen["wait "+result.State]++
		return result.State
	}
	c, all := s.m.peek(r), true
	for at := range s.m.partitions[r.partition] {
		got, done := state(members{"offset": at}), s.m.completed[position{r, at}]
		all = all && (done || at < s.m.start[r.partition] || s.m.forOthers(r, at))
		switch {
		case s.m.forOthers(r, at):
		case done && !c.hasGaps:
			require.Equal(s.rt, "completed", got, "offset %d of %v", at, r)
		case done:
			require.Contains(s.rt, []string{"completed", "skipped"}, got, "offset %d of %v", at, r)
		case at <= c.committed || at < s.m.start[r.partition] && !c.live:
			require.Equal(s.rt, "skipped", got, "offset %d of %v", at, r)
		case at < s.m.start[r.partition], !c.stored: // a subscription that starts later may have passed it
			require.NotEqual(s.rt, "completed", got, "offset %d of %v", at, r)
		case c.live && at <= c.batchEnd:
			require.Equal(s.rt, "timeout", got, "offset %d of %v", at, r)
		case c.halted >= 0:
			require.Equal(s.rt, "halted", got, "offset %d of %v", at, r)
		default:
			require.Equal(s.rt, map[bool]string{true: "paused", false: "timeout"}[s.m.pausedForGood(r)], got, "offset %d of %v", at, r)
		}
	}
	require.True(s.rt, state(members{}) != "completed" || all, "%v has not completed all that it holds", r)
}

// forOthers reports whether a message is a replay that the group does not get.
func (m *model) forOthers(r reader, at int) bool {
	only := m.replays[m.partitions[r.partition][at]].onlyGroup
	return only != "" && only != r.group
}

func (m *model) pausedForGood(r reader) bool {
	return slices.ContainsFunc([]reader{r, {"", r.group}}, func(r reader) bool {
		ends, paused := m.pauses[r]
		return paused && !ends
	})
}

// beginWait starts a wait that goes on during the next steps. It gets no state if its broker is killed.
func (s *machine) beginWait() {
	r := s.target(false)
	at := position{r, s.m.next(r) + s.number("ahead", 0, 2)}
	path, body := s.route(reader{"", r.group}, "wait"), fmt.Sprintf(`{"partition":%q,"offset":%d,"timeout":600000}`, r.partition, at.offset)
	s.waits.Go(func() {
		if res, err := s.b.Call(s.ctx, http.MethodPost, path, []byte(body)); err == nil && gjson.GetBytes(res.Body, "state").Str == "completed" {
			s.reported.Store(at, true)
		}
	})
}

// compareWaits requires that no wait has reported a message as completed that never was.
func (s *machine) compareWaits() {
	s.reported.Range(func(key, _ any) bool {
		at := key.(position)
		require.True(s.rt, s.m.everCompleted[at] || s.m.forOthers(at.reader, at.offset), "a wait took %v for completed", at)
		return true
	})
}
