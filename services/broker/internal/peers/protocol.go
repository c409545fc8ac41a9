package peers

import (
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// protocol is negotiated in the TLS handshake. gob matches fields by name and drops unknown ones, so a
// renamed field, or a new one that a peer must not ignore, needs a new protocol name. That includes the
// types of other packages below.
const protocol = "queen-forward/1"

// A push or an ack above either limit is worth a transaction of its own, and stays where it arrived. One
// busy queue can thus use the processors of all brokers.
const (
	MaxMessages = 64
	MaxBytes    = 64 << 10
)

// request is a frame from the broker that has opened the link. An empty one is a heartbeat.
type request struct {
	ID     uint64 // of a push or an ack, or of a pop with all its claims
	Hello  *hello
	Push   *Push
	Claim  *Claim
	Ack    *Ack
	Cancel bool // the pop has ended
	Hint   *hints.Hint
	Span   *parentSpan // set if the client's request is sampled

	NeedsHints bool // see Forwarder.NeedHints
}

// response is a frame in the other direction. An empty one is a heartbeat.
type response struct {
	ID       uint64
	Rejected Reason // the call had no effect
	NoPause  bool   // the rejection says nothing about other calls
	Pushed   []Pushed
	Claimed  *Claimed
	Acked    []Acked
	Wake     bool // the pop should claim again
}

// hello is the first request of a link.
type hello struct {
	Fence int64
	Keys  string // see ForwarderConfig.Keys
}

type parentSpan struct {
	Trace trace.TraceID
	Span  trace.SpanID
}

// Push holds messages of one request. Their ids are final.
type Push struct {
	Tenant  uuid.UUID
	Parts   []Part
	Timeout time.Duration // after which no retry starts
}

// Part holds the messages for one partition.
type Part struct {
	Queue, Partition string
	GeneratedIDs     bool // every transaction id was generated for the request
	Messages         []segment.Frame
}

// Pushed is the result of one message. The zero value means that it was not stored.
type Pushed struct {
	Queued   bool
	Original *uuid.UUID // set for a duplicate
	Unsure   bool       // it failed, but may be stored
	// These say where it is stored. A peer of generation 7 leaves them out.
	PartitionID uuid.UUID
	Offset      int64
}

// Claim is one attempt of a queue-wide pop. It always takes a lease.
type Claim struct {
	Tenant uuid.UUID
	Queue  string
	Query  wire.PopQuery
	Lease  string
	Wait   time.Duration // how much longer the pop waits; 0 if it does not wait
	Waited bool          // this is not its first attempt, so it must not create the queue
	// MaxBytes limits the client's response, and MaxStoredBytes the blobs.
	MaxBytes, MaxStoredBytes int64
}

// Claimed is the result of a Claim.
type Claimed struct {
	Partitions []store.Popped
	Conflation store.Conflation
	Autopilot  wire.PopAutopilot // the limits that the broker chose; the others are 0
	Waits      bool              // nothing was claimed, and a wake-up will follow
	Oversize   int64             // the size of blobs that exceeded the limit and were handed back
	Failed     bool
	Unsure     bool // it failed, but may have taken the lease

	RateLimited bool // only a hint for the client, so a peer may drop it
}

// Ack completes messages of one lease.
type Ack struct {
	Tenant  uuid.UUID
	Lease   string
	Batches []Batch
}

// Batch holds the messages of one partition. It is committed only if they are all that the lease has there.
type Batch struct {
	PartitionID uuid.UUID
	Group       string
	Hashes      [][segment.HashSize]byte
	Offsets     []int64 // nil if the client has sent none
}

// Acked is the result of one Batch. The zero value means that nothing has changed.
type Acked struct {
	Committed bool
	Failed    bool // it may have committed all the same
	// Conflated and Skipped are as in store.AckOutcome.
	Conflated bool
	Skipped   int64
}
