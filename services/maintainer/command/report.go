package command

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

const (
	header = "PHASE\tQUEUE\tPARTITIONS\tSEGMENTS\tMESSAGES\tBYTES\tROWS\tHELD\tTIMED OUT\tTIME\n"
	blank  = "-" // the column does not apply to this row
	all    = "(all)"
	gap    = 2 // spaces between columns
)

// writeTable writes one row per phase and one per queue in that phase, followed by a summary and notes.
// dry marks the report as a dry run.
func writeTable(w io.Writer, r retention.Report, dry bool) error {
	table := tabwriter.NewWriter(w, 0, 0, gap, ' ', 0)
	fmt.Fprint(table, header)
	for _, p := range r.Phases {
		fmt.Fprint(table, phaseRow(p))
		for _, q := range r.Queues {
			fmt.Fprint(table, queueRow(p.Name, q))
		}
	}
	if err := table.Flush(); err != nil {
		return fmt.Errorf("write the table: %w", err)
	}
	if _, err := fmt.Fprint(w, "\n"+summary(r, dry)+notes(r)); err != nil {
		return fmt.Errorf("write the summary: %w", err)
	}
	return nil
}

// deletes reports whether a phase deletes segments rather than other rows.
func deletes(phase string) bool {
	return phase == retention.PhaseRetention || phase == retention.PhaseEviction
}

func phaseRow(p retention.Phase) string {
	segments, messages, bytes, rows := blank, blank, blank, number(p.Rows)
	if deletes(p.Name) {
		segments, messages, bytes, rows = number(p.Segments), number(p.Messages), number(p.Bytes), blank
	}
	return row(p.Name, all, number(p.Partitions), segments, messages, bytes, rows, number(p.Unconsumed), number(p.TimedOut), p.Elapsed.Round(time.Millisecond).String())
}

// queueRow returns the row of a queue in a phase, or "" if it has nothing to show.
func queueRow(phase string, q retention.Queue) string {
	switch {
	case phase == retention.PhaseRetention && (q.Segments > 0 || q.Unconsumed > 0):
		return row(phase, q.Name, blank, number(q.Segments), number(q.Messages), number(q.Bytes), blank, number(q.Unconsumed), blank, blank)
	case phase == retention.PhaseEviction && q.Evicted > 0:
		return row(phase, q.Name, blank, blank, number(q.Evicted), blank, blank, blank, blank, blank)
	case phase == retention.PhaseTxns && q.SidecarRows > 0:
		return row(phase, q.Name, blank, blank, blank, blank, number(q.SidecarRows), blank, blank, blank)
	}
	return ""
}

func row(cells ...string) string { return strings.Join(cells, "\t") + "\n" }

func number(n int64) string { return strconv.FormatInt(n, 10) }

// summary returns a one-line summary.
func summary(r retention.Report, dry bool) string {
	took := r.Elapsed.Round(time.Millisecond)
	if !r.Deleted() {
		return fmt.Sprintf("Nothing was due. The check took %s.\n", took)
	}
	verb := "Deleted"
	if dry {
		verb = "Dry run, nothing was deleted. A cycle would now delete"
	}
	kept, evicted := r.Phase(retention.PhaseRetention), r.Phase(retention.PhaseEviction)
	rows := r.Phase(retention.PhaseTxns).Rows + r.Phase(retention.PhaseMetrics).Rows +
		r.Phase(retention.PhaseDeletion).Rows + r.Phase(retention.PhaseTraces).Rows
	return fmt.Sprintf("%s %d segments with %d messages (%d bytes), %d partitions and %d rows of bookkeeping. It took %s.\n",
		verb, kept.Segments+evicted.Segments, kept.Messages+evicted.Messages, kept.Bytes+evicted.Bytes,
		r.Phase(retention.PhaseCleanup).Rows, rows, took)
}

// notes describes the conditions that may need an operator's attention.
func notes(r retention.Report) string {
	var b strings.Builder
	for _, p := range r.Phases {
		if p.Unconsumed > 0 {
			fmt.Fprintf(&b, "%s: %d partitions are due and held by a consumer group that has not read them.\n", p.Name, p.Unconsumed)
		}
		if p.TimedOut > 0 {
			fmt.Fprintf(&b, "%s: %d partitions were locked by others and left to the next cycle.\n", p.Name, p.TimedOut)
		}
		if p.Failed > 0 {
			b.WriteString(failure(p))
		}
		if p.Unfinished {
			fmt.Fprintf(&b, "%s: its time was up; the rest is left to the next cycle.\n", p.Name)
		}
	}
	return b.String()
}

func failure(p retention.Phase) string {
	switch p.Name {
	case retention.PhaseRetention, retention.PhaseTxns, retention.PhaseEviction:
		return fmt.Sprintf("%s: %d attempts failed; what they left is tried again in a later cycle.\n", p.Name, p.Failed)
	case retention.PhaseMetrics:
		return p.Name + ": the purge failed, which does not fail the cycle; the log says why.\n"
	}
	return p.Name + ": it failed and is tried again in a later cycle.\n"
}

// jsonReport is the JSON form of a report. Durations are in milliseconds.
type jsonReport struct {
	Led       bool        `json:"led"` // false if another maintainer held the lock and nothing was done
	DryRun    bool        `json:"dryRun"`
	Began     time.Time   `json:"began"`
	ElapsedMS int64       `json:"elapsedMs"`
	Phases    []jsonPhase `json:"phases"`
	Queues    []jsonQueue `json:"queues"`
}

type jsonPhase struct {
	Name       string `json:"name"`
	ElapsedMS  int64  `json:"elapsedMs"`
	Queues     int64  `json:"queues"` // queues with something due
	Partitions int64  `json:"partitions"`
	Segments   int64  `json:"segments"`
	Messages   int64  `json:"messages"`
	Bytes      int64  `json:"bytes"`
	Rows       int64  `json:"rows"`
	Unconsumed int64  `json:"held"`
	TimedOut   int64  `json:"timedOut"`
	Failed     int64  `json:"failed"`
	Unfinished bool   `json:"unfinished"`
}

type jsonQueue struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	Segments    int64  `json:"segments"`
	Messages    int64  `json:"messages"`
	Bytes       int64  `json:"bytes"`
	Evicted     int64  `json:"evictedMessages"`
	SidecarRows int64  `json:"sidecarRows"`
	Unconsumed  int64  `json:"held"`
}

// writeJSON writes the report as one object on one line. If led is false, another maintainer held the
// lock and the report is empty.
func writeJSON(w io.Writer, r retention.Report, led, dry bool) error {
	out := jsonReport{
		Led: led, DryRun: dry, Began: r.Began, ElapsedMS: r.Elapsed.Milliseconds(),
		Phases: make([]jsonPhase, 0, len(r.Phases)), Queues: make([]jsonQueue, 0, len(r.Queues)),
	}
	for _, p := range r.Phases {
		out.Phases = append(out.Phases, jsonPhase{
			Name: p.Name, ElapsedMS: p.Elapsed.Milliseconds(), Queues: p.Queues, Partitions: p.Partitions, Segments: p.Segments,
			Messages: p.Messages, Bytes: p.Bytes, Rows: p.Rows, Unconsumed: p.Unconsumed, TimedOut: p.TimedOut, Failed: p.Failed, Unfinished: p.Unfinished,
		})
	}
	for _, q := range r.Queues {
		out.Queues = append(out.Queues, jsonQueue{
			ID: q.ID.String(), Name: q.Name, Segments: q.Segments, Messages: q.Messages, Bytes: q.Bytes,
			Evicted: q.Evicted, SidecarRows: q.SidecarRows, Unconsumed: q.Unconsumed,
		})
	}
	if err := json.NewEncoder(w).Encode(out); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return nil
}
