package store

import (
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// QueueModeGroup is the consumer group of pops that do not specify one.
const QueueModeGroup = "__QUEUE_MODE__"

// TimerGroup is the consumer group under which timers are dead-lettered.
const TimerGroup = "__timer__"

// DefaultPartition is the partition of messages that do not specify one.
const DefaultPartition = "Default"

// DefaultTenant returns the tenant of every caller while tenancy is off.
func DefaultTenant() uuid.UUID { return uuid.UUID{15: 1} }

// The special values of PushSegment.Verified.
const (
	// VerifiedNone means that nothing was checked, so the probe reads the whole window.
	VerifiedNone int64 = -1
	// VerifiedMinted means that every transaction id was generated for this request, so the probe
	// is skipped. Only a segment's first submission may use it (invariant generated-ids).
	VerifiedMinted int64 = -2
)

// PushSegment is one packed segment to push to one partition.
type PushSegment struct {
	Tenant    uuid.UUID
	Queue     string
	Partition string
	Count     int    // frames in Blob, at least 1
	Hashes    []byte // 16 bytes per frame, in frame order
	Blob      []byte // packed and compressed frames
	// Verified is the dedup watermark: no row up to this offset, other than Suspects, contains any
	// of Hashes. It may also be VerifiedNone or VerifiedMinted. A watermark counts only together
	// with PartitionID.
	Verified int64
	// PartitionID is the partition for which Verified was computed, or uuid.Nil if unknown. The
	// database skips name resolution when all segments of a call have the correct id.
	PartitionID uuid.UUID
	Window      int // the dedup window, in seconds, for which Verified was computed
	// Suspects holds the base offsets of sidecar rows at or below Verified that may contain one of
	// Hashes. The database probes them too.
	Suspects []int64
	// Fences make PushBundle fail as a whole if RevokeFence was called for one of them.
	Fences []int64
}

// PushStatus is the outcome of pushing one segment.
type PushStatus string

// The outcomes of a push.
const (
	PushQueued    PushStatus = "queued"
	PushDuplicate PushStatus = "duplicate"
	// PushBusy means that another transaction held the partition. It occurs only with SkipLocked.
	PushBusy PushStatus = "busy"
)

// PushVerdict is the result for the PushSegment at the same position.
type PushVerdict struct {
	Status      PushStatus
	PartitionID uuid.UUID
	BaseOffset  int64     // queued: offset of frame 0
	CreatedAt   time.Time // queued: the segment's timestamp, which follows commit order
	Dups        []Dup     // duplicate: ascending by Index; nothing was written
}

// Dup identifies a frame whose transaction id is already in the dedup window.
type Dup struct {
	Index  int   `json:"i"`   // frame index in the submitted segment
	Offset int64 `json:"off"` // offset of the stored original
}

// Segment is one stored segment.
type Segment struct {
	Base, End int64 // inclusive offsets
	CreatedAt time.Time
	Blob      []byte
}

// LaneGroup identifies a consumer group on one partition by name.
type LaneGroup struct {
	Tenant                  uuid.UUID
	Queue, Partition, Group string
}

// PartitionRef names a partition by id and by name.
type PartitionRef struct {
	ID   uuid.UUID
	Name string
}

// AckStatus is the normalised status of one acknowledged message.
type AckStatus string

// The statuses the ack procedure understands.
const (
	AckCompleted AckStatus = "completed"
	AckFailed    AckStatus = "failed"
	AckRetry     AckStatus = "retry"
	AckDLQ       AckStatus = "dlq"
)

// AckFailure is what a consumer says about a message that it did not complete.
type AckFailure struct {
	Error string
	// Secret says that the caller knows Error to need encryption, so that it is not also sent in the clear.
	Secret   bool
	Delay    time.Duration // valid if HasDelay; replaces the queue's retry delay
	HasDelay bool
}

// AckOutcome is the result of the acks for one partition and group. Error is the text sent to the
// client, and OK is false exactly when it is set.
type AckOutcome struct {
	OK       bool
	Error    string
	Code     wire.AckCode // of Error
	Acked    int64        // offsets the cursor moved over
	Offset   int64        // new cursor; with DLQ set, the offset of the poison message
	Released bool         // the lease ended with this call
	Dropped  bool         // the first message was dropped: no retries left and dead-lettering is off
	DLQ      bool         // the caller must store the dead letter with DLQHead
	Worker   string
	Detail   string // explains Error; often empty
	// Halted is set if the ack has halted the partition. Delay is how long it makes the partition wait.
	// With either, Queue and Partition are the names.
	Halted           bool
	Delay            time.Duration
	Queue, Partition string
	// WaitEnded is set if an ack without a lease completed the message that the partition was waiting for.
	WaitEnded bool
	// Conflated is set if the ack settled a conflated lease. Skipped is then the number of offsets
	// that the cursor passed without their delivery.
	Conflated bool
	Skipped   int64
}

// CursorKey names one cursor.
type CursorKey struct {
	PartitionID uuid.UUID
	Group       string
}

// DeadLetter is the snapshot of one poison message.
type DeadLetter struct {
	PartitionID   uuid.UUID
	Group         string
	Worker        string // lease holder; "" skips the lease check
	Offset        int64
	MessageID     uuid.UUID
	TransactionID string
	Payload       []byte // the JSON as pushed; stored as {"$raw": base64} if jsonb rejects it
	Headers       []byte // a JSON object, or nil
	Error         string
	KeyID         string // set if Payload is an envelope under this key
	// Cause is set if no ack asked for the dead letter. Worker is then empty.
	Cause DLQCause
	// Gone is set, together with Cause, if retention has deleted the message. The cursor then passes
	// it without a dead letter.
	Gone bool
}

// DLQCause says why a message becomes a dead letter outside its lease.
type DLQCause string

// The values of DLQCause.
const (
	CauseSkip    DLQCause = "skip"     // an operator skips the message at the head of the partition
	CauseGivenUp DLQCause = "given up" // the message has reached maxDeliveries
	CauseLate    DLQCause = "late"     // its failure arrived after the ack of a later message
)

// TxAck is one group of acknowledgements inside a transaction.
type TxAck struct {
	PartitionID uuid.UUID
	Group       string
	// Worker is the lease to check; "" skips the check.
	Worker string
	// If Workers is not empty, the current lease holder must be one of them.
	Workers  []string
	Hashes   [][16]byte
	Statuses []AckStatus
	// Offsets, Failures and Old are as in AckItems.
	Offsets  []int64
	Failures []AckFailure
	Old      *OldIDs
	// Whole means that the hashes are exactly the leased batch that ends at End and are all
	// completed, so the cursor moves to End without looking them up.
	Whole bool
	End   int64
}

// Transaction is an atomic set of pushes, acks, and key and timer operations. The key and timer
// operations are JSON arrays as for KVApply and TimersApply. They run first, keys before timers,
// with lower key limits and without getPrefix.
type Transaction struct {
	Tenant      uuid.UUID
	Pushes      []PushSegment // their Tenant and Fences are ignored
	Acks        []TxAck
	KV          json.RawMessage // an array, or empty
	Timers      json.RawMessage // an array, or empty
	ProducerSub string          // the authenticated caller that schedules the timers, or ""
	Digests     []byte          // identify the client's request, so that the database recognises a repeat; may be nil
	// CursorWait is how long the call waits for a cursor before it fails with sqlcall.ErrLocked; 0 means no limit.
	CursorWait time.Duration
}

// TransactionResult is the outcome of a committed transaction. The ack, key and timer results are
// aligned with their inputs.
type TransactionResult struct {
	Pushes []PushVerdict
	Acks   []AckOutcome
	KV     json.RawMessage // an array, or empty if there were no key operations
	Timers TimersApplied
	// Effects holds the effects of the acks by position. An ack that was applied in full has no
	// entry.
	Effects map[int]AckEffects
	// If Purged is not nil, nothing was done: the caller must read the ids at these offsets and
	// resubmit. It is aligned with the acks, and some ranges may be empty.
	Purged []OffsetRange
}
