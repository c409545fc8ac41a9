package split

import (
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
)

// maxListed is the number of items that a message names.
const maxListed = 10

func shortList(items []string) string {
	if len(items) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:maxListed], ", "), len(items)-maxListed)
	}
	return strings.Join(items, ", ")
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

func (r *run) progress(format string, args ...any) {
	fmt.Fprintln(r.out, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// outcome says in which state a failure leaves the tenants.
func (r *run) outcome() string {
	switch {
	case r.split.Phase == SplitCommitted:
		return "The split is unfinished. Repeat it with the same servers and tenants."
	case r.split.Unfinished():
		return "The split is unfinished, and its tenants are suspended. Repeat it, or end it with --abandon."
	case r.joined && r.split.Phase == SplitAbandoned:
		return "The split is abandoned, and its tenants are back in the old cell."
	case r.joined || !r.began.IsZero():
		return "No split is unfinished."
	}
	return "Nothing was changed."
}

func (r *run) printNextSteps() {
	if !r.began.IsZero() {
		r.progress("the split has finished, %.1f s after the suspension began", time.Since(r.began).Seconds())
	}
	if len(r.split.Kept) > 0 {
		r.progress("note: these were suspended before, and stay so in the new cell: %s", shortList(uuid.UUIDs(r.split.Kept).Strings()))
	}
	slot := "the standby's replication slot, if it had one"
	if r.slot != "" {
		slot = fmt.Sprintf("the replication slot %q", r.slot)
	}
	fmt.Fprintf(r.out, `
Moved %s to %s. Next:
  1. Start the new cell's services, unless they are waiting already.
  2. Route these tenants to the new cell, and point their applications that call queen.send at it.
  3. In the old cell, drop %s. It keeps WAL until the disk is full.
  4. Back up the new cell. Later, erase in each cell the tenants that live in the other.
`, count(len(r.tenants), "tenant"), r.to.DB.Config().Address(), slot)
}

func (r *run) printAbandoned() {
	r.progress("the split is abandoned, and its tenants are back in the old cell")
	if len(r.split.Standby) > 0 {
		fmt.Fprint(r.out, `
The promotion had been requested, so services will reject that server even after a failover.
If it was promoted, destroy it and drop its replication slot. Otherwise it can serve another
split, or --abandon --force makes it an ordinary standby again.
`)
	}
}
