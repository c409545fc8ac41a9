package hints

import (
	"time"

	"github.com/google/uuid"
)

// Kind is the type of a hint. The numbers are part of the wire format, so new kinds must be
// appended.
type Kind uint8

// Hint kinds, each with the fields that it uses.
const (
	// Pushed: a partition has new messages (Tenant, Queue, Partition, Count). An empty Partition
	// means any partition of the queue.
	Pushed Kind = iota + 1
	// CursorMoved: a group's cursor moved back (Tenant, Queue, Partition, Group). An empty
	// Partition means the whole queue.
	CursorMoved
	// Released: a lease has ended (Tenant, PartitionID, Group, Full; Lease, Queue and
	// Partition where they are known).
	Released
	// TimerDue: a timer is due at At, which may be sooner than those known so far.
	TimerDue
	// QueueChanged: a queue was configured or deleted (Tenant, Queue, Deleted).
	QueueChanged
	// FlagsChanged: a runtime flag in the database has changed.
	FlagsChanged
	// Taken: a claim took messages from a partition (Tenant, Queue, Partition, Group,
	// Count, Emptied, Leased). Only brokers of generations 5 and 6 send and use it.
	Taken
	// Held: an ack left a partition waiting for Wait, or halted if Wait is negative (Tenant,
	// PartitionID, Group, Wait; Queue and Partition where they are known).
	Held
	kinds
)

// String returns the name of the kind in metrics.
func (k Kind) String() string {
	names := [kinds]string{"unknown", "pushed", "cursor_moved", "released", "timer_due", "queue_changed", "flags_changed", "taken", "held"}
	if k >= kinds {
		return names[0]
	}
	return names[k]
}

// urgent reports whether the hint is latency-sensitive. A round-robin consumer reaches the next
// broker immediately, and by then that broker must know which partitions are leased.
func (k Kind) urgent() bool { return k == Taken || k == Released || k == Held }

// Role is the kind of service that a member runs.
type Role string

// The roles.
const (
	Broker  Role = "broker"
	Sweeper Role = "sweeper"
)

// wants reports whether a member with this role uses hints of kind k. An unknown role, from a later
// version, receives all kinds.
func (r Role) wants(k Kind) bool {
	switch {
	case k == FlagsChanged:
		return true
	case r == Broker:
		return k != TimerDue
	case r == Sweeper:
		return k == TimerDue
	}
	return true
}

// Hint is one notification. Kind determines which fields are set.
type Hint struct {
	Kind        Kind
	Tenant      uuid.UUID
	PartitionID uuid.UUID
	Queue       string
	Partition   string
	Group       string
	Count       int
	At          time.Time
	Wait        time.Duration
	Lease       uint32 // a checksum of the lease id, or 0 if it is unknown
	Full        bool   // the lease's whole batch was acknowledged
	Deleted     bool
	Emptied     bool // the partition's last message was taken
	Leased      bool // not yet acknowledged

	except  string // the address of a member that does not need the hint
	mayWait bool   // see Pool.SendExcept
}

// byID reports whether the hint carries a partition's id, and so may omit the names.
func (k Kind) byID() bool { return k == Released || k == Held }

// key returns the fields that identify a hint. Hints with equal keys are merged.
func (h Hint) key() Hint {
	h.Count, h.At, h.Wait = 0, time.Time{}, 0
	return h
}

// merge combines h with a later hint that has the same key.
func (h *Hint) merge(other *Hint) {
	h.Count = min(h.Count+other.Count, maxCount)
	h.Wait = other.Wait
	if other.At.Before(h.At) {
		h.At = other.At
	}
}
