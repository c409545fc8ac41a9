package client

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"time"
)

// ErrPartialList ends a list of ephemeral queues that lacks those of a broker that did not respond.
var ErrPartialList = errors.New("a broker did not respond, so its ephemeral queues are missing from the list")

// EphemeralPolicy says what a push to a full ephemeral queue does.
type EphemeralPolicy string

// The policies of an ephemeral queue.
const (
	// EphemeralReject fails the push with [ErrQueueFull].
	EphemeralReject EphemeralPolicy = "reject"
	// EphemeralDropOldest drops the oldest messages, even leased ones.
	EphemeralDropOldest EphemeralPolicy = "dropOldest"
)

// EphemeralOptions are the options of an ephemeral queue. Zero selects the broker's default.
type EphemeralOptions struct {
	// MaxBytes and MaxLength bound the messages of all partitions together.
	MaxBytes, MaxLength int64
	Policy              EphemeralPolicy
	// TTL is the age at which a message is dropped, and Lease the time for an ack. Both are rounded
	// up to seconds.
	TTL, Lease time.Duration
	// RetryLimit is the most deliveries of a message to one group.
	RetryLimit int
	// A waiting pop returns when WindowCount messages are ready, or Window after it saw the first.
	Window      time.Duration
	WindowCount int
}

// ephemeralOptions is EphemeralOptions as the API has it.
type ephemeralOptions struct {
	MaxBytes     int64           `json:"maxBytes,omitempty"`
	MaxLength    int64           `json:"maxLength,omitempty"`
	Policy       EphemeralPolicy `json:"policy,omitempty"`
	TTLSeconds   int64           `json:"ttlSeconds,omitempty"`
	LeaseSeconds int64           `json:"leaseSeconds,omitempty"`
	RetryLimit   int             `json:"retryLimit,omitempty"`
	WindowBuffer struct {
		Ms    int64 `json:"ms,omitempty"`
		Count int   `json:"count,omitempty"`
	} `json:"windowBuffer,omitzero"`
}

// MarshalJSON encodes the options as the API has them.
func (o EphemeralOptions) MarshalJSON() ([]byte, error) {
	w := ephemeralOptions{
		MaxBytes: o.MaxBytes, MaxLength: o.MaxLength, Policy: o.Policy, RetryLimit: o.RetryLimit,
		TTLSeconds: roundUp(o.TTL, time.Second), LeaseSeconds: roundUp(o.Lease, time.Second),
	}
	w.WindowBuffer.Ms, w.WindowBuffer.Count = roundUp(o.Window, time.Millisecond), o.WindowCount
	return json.Marshal(w)
}

// UnmarshalJSON decodes the options as the API has them.
func (o *EphemeralOptions) UnmarshalJSON(data []byte) error {
	var w ephemeralOptions
	err := json.Unmarshal(data, &w)
	*o = EphemeralOptions{
		MaxBytes: w.MaxBytes, MaxLength: w.MaxLength, Policy: w.Policy, RetryLimit: w.RetryLimit,
		TTL: time.Duration(w.TTLSeconds) * time.Second, Lease: time.Duration(w.LeaseSeconds) * time.Second,
		Window: time.Duration(w.WindowBuffer.Ms) * time.Millisecond, WindowCount: w.WindowBuffer.Count,
	}
	return err
}

// EphemeralDeclaration is the stored declaration of an ephemeral queue.
type EphemeralDeclaration struct {
	Original
	Queue     string           `json:"queue"`
	Options   EphemeralOptions `json:"options"`
	UpdatedAt time.Time        `json:"updatedAt"`
}

// Configure declares the queue, or replaces all its options. A declared queue is back, empty, after
// a restart.
func (q EphemeralQueue) Configure(ctx context.Context, options EphemeralOptions) (EphemeralDeclaration, error) {
	if options.TTL < 0 || options.Lease < 0 || options.Window < 0 {
		return EphemeralDeclaration{}, invalid("the TTL, lease and window of an ephemeral queue must not be negative")
	}
	body := map[string]any{"queue": q.name, "options": options}
	return callFor[EphemeralDeclaration](ctx, q.client, Request{Method: http.MethodPost, Path: "/api/v1/ephemeral/configure", Body: body, Idempotent: true})
}

// EphemeralReset says how many messages a reset removed.
type EphemeralReset struct {
	Original
	Dropped int64 `json:"dropped"`
}

// Reset removes the messages and leases, and keeps the options and groups.
func (q EphemeralQueue) Reset(ctx context.Context) (EphemeralReset, error) {
	body := map[string]string{"queue": q.name}
	return callFor[EphemeralReset](ctx, q.client, Request{Method: http.MethodPost, Path: "/api/v1/ephemeral/reset", Body: body})
}

// EphemeralDeletion says whether a deleted queue existed, and whether it was declared.
type EphemeralDeletion struct {
	Original
	Queue    string `json:"queue"`
	Deleted  bool   `json:"deleted"`
	Declared bool   `json:"declared"`
	// PollingGroups had a waiting pop. Their next pop creates the queue again, with default options.
	PollingGroups []string `json:"pollingGroups"`
}

// Delete removes the queue with its messages, groups and declaration.
func (q EphemeralQueue) Delete(ctx context.Context) (EphemeralDeletion, error) {
	return callFor[EphemeralDeletion](ctx, q.client, Request{Method: http.MethodDelete, Path: Path("/api/v1/ephemeral/queue/%s", q.name)})
}

// EphemeralDepth counts the messages of an ephemeral queue.
type EphemeralDepth struct {
	Original
	// Tier is "declared" or "implicit".
	Tier              string `json:"tier"`
	Pending           int64  `json:"pending"`
	PartitionsPending int64  `json:"partitionsPending"`
	Bytes             int64  `json:"bytes"`
	Partitions        []struct {
		Partition string `json:"partition"`
		Pending   int64  `json:"pending"`
		Bytes     int64  `json:"bytes"`
	} `json:"partitions"`
	Groups []struct {
		Group   string `json:"group"`
		Pending int64  `json:"pending"`
		// Skipped counts the messages that were dropped before the group received them.
		Skipped int64 `json:"skipped"`
	} `json:"groups"`
	// Truncated reports that Partitions or Groups is incomplete.
	Truncated bool `json:"truncated,omitempty"`
}

// Depth counts the messages that a group could pop, or all messages if the group is empty. The
// error for an unknown queue matches [ErrNotFound].
func (q EphemeralQueue) Depth(ctx context.Context, group string) (EphemeralDepth, error) {
	return callFor[EphemeralDepth](ctx, q.client, Request{Path: Path("/api/v1/ephemeral/queues/%s/depth", q.name), Query: queryOf("group", group)})
}

// EphemeralSummary is an ephemeral queue in a list.
type EphemeralSummary struct {
	Original
	Queue string `json:"queue"`
	// Tier is "declared" or "implicit".
	Tier string `json:"tier"`
	// Owner is the id of the broker that holds the messages.
	Owner      string `json:"owner"`
	Depth      int64  `json:"depth"`
	Bytes      int64  `json:"bytes"`
	Partitions int    `json:"partitions"`
	Groups     int    `json:"groups"`
	// Drops counts the dropped messages by cause.
	Drops struct {
		Bounds int64 `json:"bounds"`
		TTL    int64 `json:"ttl"`
		Retry  int64 `json:"retry"`
	} `json:"drops"`
	// Options are the values in force.
	Options EphemeralOptions `json:"options"`
}

// EphemeralQueues lists the ephemeral queues of all brokers by name. It can end with [ErrPartialList].
func (c *Client) EphemeralQueues(ctx context.Context) iter.Seq2[EphemeralSummary, error] {
	return func(yield func(EphemeralSummary, error) bool) {
		partial := false
		for query := (url.Values{}); ; {
			var page struct {
				Queues  []json.RawMessage
				Next    string
				Partial bool
			}
			err := c.Do(ctx, Request{Path: "/api/v1/ephemeral/queues", Query: query}, &page)
			if !yieldResults(page.Queues, err, yield) {
				return
			}
			if partial = partial || page.Partial; page.Next == "" {
				break
			}
			query.Set("after", page.Next)
		}
		if partial {
			yield(EphemeralSummary{}, ErrPartialList)
		}
	}
}
