package e2e_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// expire moves the end of every lease into the past.
func (s *machine) expire() {
	s.exec(`UPDATE queen.log_consumers c SET lease_expires_at = now() - interval '1 second'
		FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
		WHERE p.id = c.partition_id AND q.name = $1 AND c.lease_expires_at IS NOT NULL`)
	for _, c := range s.m.cursors {
		c.live = false
	}
}

// elapse moves the end of every wait, and of every pause that has one, into the past.
func (s *machine) elapse() {
	s.exec(`UPDATE queen.log_consumers c SET retry_at = now() - interval '1 second'
		FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
		WHERE p.id = c.partition_id AND q.name = $1 AND c.retry_at > now()`)
	s.exec(`UPDATE queen.log_pauses z SET paused_until = now() - interval '1 second'
		FROM queen.queues q WHERE q.id = z.queue_id AND q.name = $1 AND isfinite(z.paused_until)`)
	for r, c := range s.m.cursors {
		if c.waiting {
			c.waiting, s.unannounced[r] = false, true
		}
	}
	for r, ends := range s.m.pauses {
		if ends {
			delete(s.m.pauses, r)
			s.unannounced[r] = true
		}
	}
}

// route returns the path of an operation on a partition, or on the queue if the partition is "".
func (s *machine) route(r reader, operation string) string {
	path := "/api/v1/consumer-groups/" + r.group + "/queues/" + s.queue
	if r.partition != "" {
		path += "/partitions/" + r.partition
	}
	return path + "/" + operation
}

func (s *machine) existing() string {
	return s.pick("part", slices.Sorted(maps.Keys(s.m.partitions))...)
}

// target chooses a partition that exists, or the whole queue. It prefers those that are held.
func (s *machine) target(orQueue bool) reader {
	var held []reader
	for _, group := range s.m.groups {
		for _, partition := range slices.Sorted(maps.Keys(s.m.partitions)) {
			if r := (reader{partition, group}); s.m.held(r) {
				held = append(held, r)
			}
		}
	}
	r := reader{s.existing(), s.group()}
	if len(held) > 0 && !s.chance("any", 4) {
		r = held[s.number("held", 0, len(held)-1)]
	}
	if orQueue && s.chance("wholeQueue", 2) {
		r.partition = ""
	}
	return r
}

func (s *machine) pause() {
	r, body := reader{s.pick("part", "p0", "p1", "p2", ""), s.group()}, members{}
	if s.m.pauses[r] = s.chance("ends", 2); s.m.pauses[r] {
		body["until"] = time.Now().Add(modelDelay)
	}
	s.m.seen["pause"]++
	s.post(s.route(r, "pause"), body, http.StatusOK, nil)
}

func (s *machine) resume() {
	r := s.target(true)
	body, waiting := members{}, r.partition == "" && s.chance("waiting", 2)
	if waiting {
		body["waiting"] = true
	}
	s.post(s.route(r, "resume"), body, http.StatusOK, nil)
	s.m.resume(r, waiting)
}

func (s *machine) skip() {
	r := s.target(false)
	if !s.m.peek(r).stored {
		return
	}
	head := s.m.head(r)
	if head < 0 {
		s.post(s.route(r, "skip"), members{}, http.StatusConflict, nil)
		return
	}
	var skipped struct{ Offset int }
	s.post(s.route(r, "skip"), members{}, http.StatusOK, &skipped)
	require.Equal(s.rt, head, skipped.Offset)
	c := s.m.cursors[r]
	if wanted := s.m.wanted(r); wanted > s.m.next(r) && c.halted < 0 && c.awaited <= c.committed && !c.conflated {
		c.committed, c.hasGaps = wanted-1, true
	}
	s.m.deadLetter(r, head, causeSkip, s.m.conflates[r.group] && c.halted < 0 && c.awaited < 0)
}

func (s *machine) stuck() {
	group := s.group()
	a, err := s.b.Call(s.ctx, http.MethodGet, s.route(reader{"", group}, "stuck"), nil)
	require.NoError(s.rt, err)
	var page struct{ Partitions []stuckRow }
	require.NoError(s.rt, json.Unmarshal(a.Body, &page), a)
	require.Equal(s.rt, s.m.stuck(group), page.Partitions, a)
}

func (s *machine) seek() {
	r, to := s.target(true), s.pick("to", "toStart", "toEnd", "offset")
	if to == "offset" && r.partition != "" {
		offset := s.number("offset", s.m.start[r.partition], len(s.m.partitions[r.partition]))
		s.post(s.route(r, "seek"), members{to: offset}, http.StatusOK, nil)
		s.m.seek(r, offset)
		return
	}
	toEnd := to == "toEnd"
	s.post(s.route(r, "seek"), members{map[bool]string{false: "toStart", true: "toEnd"}[toEnd]: true}, http.StatusOK, nil)
	for partition, log := range s.m.partitions {
		if r.partition == "" || r.partition == partition {
			s.m.seek(reader{partition, r.group}, map[bool]int{false: s.m.start[partition], true: len(log)}[toEnd])
		}
	}
	if _, popped := s.m.conflates[r.group]; !popped && r.partition == "" && r.group != harness.QueueMode {
		s.m.registered[r.group] = true
	}
}

func (s *machine) purge() {
	only, deadLetters := s.target(true).partition, s.chance("deadLetters", 2)
	body := members{"deadLetters": deadLetters}
	if only != "" {
		body["partition"] = only
	}
	var got struct{ Deleted struct{ Messages int } }
	s.post("/api/v1/resources/queues/"+s.queue+"/purge", body, http.StatusOK, &got)
	want := 0
	for partition := range s.m.partitions {
		if only == "" || only == partition {
			want += s.m.purge(partition, deadLetters)
		}
	}
	want += len(s.m.delayed)
	s.m.delayed = slices.DeleteFunc(s.m.delayed, func(d delayedPush) bool { return only == "" || only == d.partition })
	want -= len(s.m.delayed)
	s.m.seen["purge"]++
	require.Equal(s.rt, want, got.Deleted.Messages)
}
