package command

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/queenmq/queen/services/sweeper/internal/app"
)

// sweep is the JSON form of a report. Durations are in milliseconds.
type sweep struct {
	Began     time.Time `json:"began"`
	ElapsedMS int64     `json:"elapsedMs"`
	FireOff   bool      `json:"fireOff"` // an operator has disabled firing
	Timers    fired     `json:"timers"`
	Staged    staged    `json:"staged"`
	Keys      pruned    `json:"keys"`
	Usage     measured  `json:"usage"`
}

type fired struct {
	Due          int   `json:"due"`       // when the sweep began
	DueCapped    bool  `json:"dueCapped"` // the count reached its limit
	LateMS       int64 `json:"lateMs"`    // lateness of the oldest due timer
	Claimed      int   `json:"claimed"`
	Fired        int   `json:"fired"`
	Segments     int   `json:"segments"`
	Stale        int   `json:"stale"`
	Failed       int   `json:"failed"`
	DeadLettered int   `json:"deadLettered"`
}

type staged struct {
	Scheduled    int `json:"scheduled"`
	Promoted     int `json:"promoted"`
	Moved        int `json:"moved"`
	Duplicates   int `json:"duplicates"`
	DeadLettered int `json:"deadLettered"`
	Postponed    int `json:"heldPartitions"`
}

type pruned struct {
	Pruned         int   `json:"pruned"`
	Unpruned       int   `json:"unpruned"`
	UnprunedCapped bool  `json:"unprunedCapped"` // the count reached its limit
	LagMS          int64 `json:"lagMs"`          // time since the oldest remaining key expired
}

type measured struct {
	Tenants int  `json:"tenants"`
	Sampled bool `json:"sampled"`
}

// writeJSON writes the report as one object on one line.
func writeJSON(w io.Writer, r app.Report) error {
	out := sweep{
		Began: r.Began, ElapsedMS: r.Elapsed.Milliseconds(), FireOff: r.FireOff,
		Timers: fired{
			Due: r.Due, DueCapped: r.DueCapped, LateMS: r.Late.Milliseconds(), Claimed: r.Claimed, Fired: r.Fired,
			Segments: r.Segments, Stale: r.Stale, Failed: r.Failed, DeadLettered: r.DeadLettered,
		},
		Staged: staged(r.Staging),
		Keys:   pruned{Pruned: r.Pruned, Unpruned: r.Unpruned, UnprunedCapped: r.UnprunedCapped, LagMS: r.ExpiryLag.Milliseconds()},
		Usage:  measured{Tenants: r.Tenants, Sampled: r.Sampled},
	}
	if err := json.NewEncoder(w).Encode(out); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return nil
}

const (
	header = "WORK\tFIGURE\tVALUE\n"
	gap    = 2 // spaces between columns
)

// writeTable writes the report as a table, followed by a summary and notes.
func writeTable(w io.Writer, r app.Report) error {
	table := tabwriter.NewWriter(w, 0, 0, gap, ' ', 0)
	fmt.Fprint(table, header)
	for _, row := range rows(r) {
		fmt.Fprint(table, strings.Join(row[:], "\t")+"\n")
	}
	if err := table.Flush(); err != nil {
		return fmt.Errorf("write the table: %w", err)
	}
	if _, err := fmt.Fprint(w, "\n"+summary(r)+notes(r)); err != nil {
		return fmt.Errorf("write the summary: %w", err)
	}
	return nil
}

func rows(r app.Report) [][3]string {
	tenants := strconv.Itoa(r.Tenants)
	if r.Sampled {
		tenants += " (estimated)"
	}
	return [][3]string{
		{"timers", "due", capped(r.Due, r.DueCapped)},
		{"timers", "late by up to", short(r.Late)},
		{"timers", "claimed", strconv.Itoa(r.Claimed)},
		{"timers", "fired", strconv.Itoa(r.Fired)},
		{"timers", "segments written", strconv.Itoa(r.Segments)},
		{"timers", "stale", strconv.Itoa(r.Stale)},
		{"timers", "failed", strconv.Itoa(r.Failed)},
		{"timers", "dead-lettered", strconv.Itoa(r.DeadLettered)},
		{"staged", "from schedules", strconv.Itoa(r.Staging.Scheduled)},
		{"staged", "delayed and due", strconv.Itoa(r.Staging.Promoted)},
		{"staged", "moved", strconv.Itoa(r.Staging.Moved)},
		{"staged", "duplicates", strconv.Itoa(r.Staging.Duplicates)},
		{"staged", "dead-lettered", strconv.Itoa(r.Staging.DeadLettered)},
		{"keys", "pruned", strconv.Itoa(r.Pruned)},
		{"keys", "expired and left", capped(r.Unpruned, r.UnprunedCapped)},
		{"keys", "left for up to", short(r.ExpiryLag)},
		{"usage", "tenants measured", tenants},
	}
}

// capped formats a count that may have reached its limit.
func capped(n int, more bool) string {
	if more {
		return "over " + strconv.Itoa(n)
	}
	return strconv.Itoa(n)
}

func short(d time.Duration) string { return d.Round(time.Millisecond).String() }

// summary returns a one-line summary.
func summary(r app.Report) string {
	moved := ""
	if r.Staging.Moved > 0 {
		moved = fmt.Sprintf(" Moved %d staged messages.", r.Staging.Moved)
	}
	if r.Fired == 0 && r.Pruned == 0 && r.DeadLettered == 0 {
		return fmt.Sprintf("Nothing was fired or pruned.%s The sweep took %s.\n", moved, short(r.Elapsed))
	}
	return fmt.Sprintf("Fired %d timers and pruned %d expired keys.%s It took %s.\n", r.Fired, r.Pruned, moved, short(r.Elapsed))
}

// notes describes the conditions that may need an operator's attention.
func notes(r app.Report) string {
	var b strings.Builder
	if r.FireOff {
		b.WriteString("timers: an operator has switched the fire off (timersFire); they wait.\n")
	}
	if r.Stale > 0 {
		fmt.Fprintf(&b, "timers: %d were not fired because others of their partition were claimed by another sweeper; they are due again.\n", r.Stale)
	}
	if r.Failed > 0 {
		fmt.Fprintf(&b, "timers: %d failed and are tried again after a pause; the log says why.\n", r.Failed)
	}
	if r.DeadLettered > 0 {
		fmt.Fprintf(&b, "timers: %d failed too often and are now dead letters of the group __timer__.\n", r.DeadLettered)
	}
	if n := r.Staging.DeadLettered; n > 0 {
		fmt.Fprintf(&b, "staged: %d could not be stored and are now dead letters of the group __send__.\n", n)
	}
	if n := r.Staging.Postponed; n > 0 {
		fmt.Fprintf(&b, "staged: %d partitions were put off: locked, failing, without a key, or moved by another sweeper.\n", n)
	}
	if r.Unpruned > 0 {
		fmt.Fprintf(&b, "keys: %s expired ones are left, locked by others or too many for one sweep.\n", capped(r.Unpruned, r.UnprunedCapped))
	}
	return b.String()
}
