package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// The groups of dead letters that no consumer gave up.
const (
	// TimerGroup has those of timers, which cannot be replayed.
	TimerGroup = "__timer__"
	// SendGroup has those of schedules and of messages that were sent in SQL.
	SendGroup = "__send__"
)

// DeadLetter is a message that a group gave up.
type DeadLetter struct {
	Original
	// ID identifies the dead letter, not the message.
	ID            string    `json:"id"`
	Queue         string    `json:"queue"`
	Partition     string    `json:"partition"`
	PartitionID   string    `json:"partitionId"`
	Unordered     Unordered `json:"ordered,omitempty"`
	TransactionID string    `json:"transactionId"`
	// Offset is nil if the message never reached its partition.
	Offset       *int64            `json:"offset"`
	Group        string            `json:"consumerGroup"`
	ErrorMessage string            `json:"errorMessage"`
	RetryCount   int               `json:"retryCount"`
	FailedAt     time.Time         `json:"failedAt"`
	Data         json.RawMessage   `json:"data"`
	Headers      map[string]string `json:"headers"`
	// ReplayOf is set if the message was a replay itself.
	ReplayOf *ReplayOf `json:"replayOf,omitempty"`
	// PayloadError says why Data is null, if the payload could not be decrypted.
	PayloadError string `json:"error"`
}

// ReplayOf names the message that a replayed dead letter repeats. After several replays, that is the first.
type ReplayOf struct {
	ID            string `json:"id"`
	TransactionID string `json:"transactionId"`
}

// DeadLetterFilter selects dead letters. The zero value selects all.
type DeadLetterFilter struct {
	Queue     string `json:"queue"`
	Partition string `json:"partition,omitempty"`
	Group     string `json:"consumerGroup,omitempty"`
	// From and To bound the time of the failure.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// ErrorContains is plain text, and letter case matters.
	ErrorContains string `json:"errorContains,omitempty"`
}

func (f DeadLetterFilter) query() url.Values {
	return queryOf("queue", f.Queue, "partition", f.Partition, "consumerGroup", f.Group,
		"from", timeParameter(f.From), "to", timeParameter(f.To), "errorContains", f.ErrorContains)
}

// DeadLetters lists dead letters, newest first. An unknown queue has none.
func (c *Client) DeadLetters(ctx context.Context, filter DeadLetterFilter) iter.Seq2[DeadLetter, error] {
	query := filter.query()
	query.Set("limit", strconv.Itoa(payloadPageSize))
	return listOf[DeadLetter](ctx, c, "/api/v1/dlq", query, "messages")
}

// ReplayOptions name the destination of a replay. The defaults are those of the dead letter.
type ReplayOptions struct {
	Queue     string `json:"queue,omitempty"`
	Partition string `json:"partition,omitempty"`
	// AllGroups gives the message to every group, including those that have handled the original. By default only the
	// group that gave it up receives it, unless Queue is another queue that no named group of the original one reads.
	AllGroups bool `json:"-"`
	// OnlyGroup restricts the message to its group in such a queue too.
	OnlyGroup bool `json:"onlyGroup,omitempty"`
}

// onlyGroup returns the member of that name for a request. nil leaves the choice to the broker.
func onlyGroup(only, all bool) (*bool, error) {
	if only && all {
		return nil, invalid("set only one of OnlyGroup and AllGroups")
	}
	if only || all {
		return &only, nil
	}
	return nil, nil //nolint:nilnil // the member is left out
}

// Replayed is the result of the replay of one dead letter.
type Replayed struct {
	Original
	// Result is moved, or duplicate if the destination already had the message.
	Result    string    `json:"result"`
	Queue     string    `json:"queue"`
	Partition string    `json:"partition"`
	Unordered Unordered `json:"ordered,omitempty"`
	// OnlyGroup is set if only the group of the dead letter receives it.
	OnlyGroup bool `json:"onlyGroup"`
	// As is the new message.
	As struct {
		TransactionID string `json:"transaction_id"`
		Offset        int64  `json:"offset"`
	} `json:"replayedAs"`
}

// ReplayDeadLetter appends a dead letter to a partition as a new message, and deletes it in the same
// transaction. A second replay therefore matches [ErrNotFound].
func (c *Client) ReplayDeadLetter(ctx context.Context, id string, options ReplayOptions) (Replayed, error) {
	only, err := onlyGroup(options.OnlyGroup, options.AllGroups)
	if err != nil {
		return Replayed{}, err
	}
	body := struct {
		ReplayOptions
		OnlyGroup *bool `json:"onlyGroup,omitempty"`
	}{options, only}
	return callFor[Replayed](ctx, c, Request{Method: http.MethodPost, Path: Path("/api/v1/dlq/%s/replay", id), Body: body})
}

// ReplayMessage replays the newest dead letter of a message to its own partition and group.
func (c *Client) ReplayMessage(ctx context.Context, partitionID, transactionID string) (Replayed, error) {
	return callFor[Replayed](ctx, c, Request{Method: http.MethodPost, Path: Path(messagePath+"/retry", partitionID, transactionID)})
}

// RedriveOptions are the options of [Client.Redrive].
type RedriveOptions struct {
	// AllGroups and OnlyGroup are as in [ReplayOptions].
	AllGroups bool `json:"-"`
	OnlyGroup bool `json:"onlyGroup,omitempty"`
	// ToQueue is another destination, which is created if needed. Partitions keep their names.
	ToQueue string `json:"toQueue,omitempty"`
	// Limit is the most messages to replay: 1,000 by default, and at most 100,000.
	Limit int `json:"limit,omitempty"`
	// DryRun only counts.
	DryRun bool `json:"dryRun"`
}

// Redriven is the result of [Client.Redrive].
type Redriven struct {
	Original
	Replayed int64 `json:"replayed"`
	// Remaining counts the matches that a further call can replay.
	Remaining int64 `json:"remaining"`
	// AlreadyReplayed counts the dead letters that were only deleted, because their message had been replayed.
	AlreadyReplayed int64 `json:"alreadyReplayed"`
	// Skipped counts the dead letters that cannot be replayed, and stay.
	Skipped struct {
		Timers     int64 `json:"timers"`
		KeyMissing int64 `json:"keyMissing"`
		Unreadable int64 `json:"unreadable"`
	} `json:"skipped"`
	// GroupDeleted counts further ones that stay, because they are for a group that does not read the destination.
	GroupDeleted int64 `json:"-"`
}

// Redrive replays the matching dead letters of one queue, oldest first and in order within a
// partition. If all groups receive it, a message that several gave up is replayed once. Repeat the call
// after an error, and until nothing remains.
func (c *Client) Redrive(ctx context.Context, filter DeadLetterFilter, options RedriveOptions) (Redriven, error) {
	only, err := onlyGroup(options.OnlyGroup, options.AllGroups)
	if err != nil {
		return Redriven{}, err
	}
	body := struct {
		DeadLetterFilter
		RedriveOptions
		OnlyGroup *bool `json:"onlyGroup,omitempty"`
	}{filter, options, only}
	result, err := callFor[Redriven](ctx, c, Request{
		Method: http.MethodPost, Path: "/api/v1/dlq/redrive", Body: body, Wait: bulkWait, Idempotent: options.DryRun,
	})
	// A further field would change the type of Skipped.
	var more struct{ Skipped struct{ GroupDeleted int64 } }
	if err == nil && json.Unmarshal(result.Raw, &more) == nil {
		result.GroupDeleted = more.Skipped.GroupDeleted
	}
	return result, err
}

// DeleteDeadLettersOptions are the options of [Client.DeleteDeadLetters].
type DeleteDeadLettersOptions struct {
	// DryRun only counts.
	DryRun bool
}

// DeadLettersDeleted is the result of [Client.DeleteDeadLetters] and [Client.DeleteDeadLetter].
type DeadLettersDeleted struct {
	Original
	Deleted int64 `json:"deleted"`
}

// DeleteDeadLetters deletes the matching dead letters. The filter must name a queue.
func (c *Client) DeleteDeadLetters(ctx context.Context, filter DeadLetterFilter, options DeleteDeadLettersOptions) (DeadLettersDeleted, error) {
	query := filter.query()
	query.Set("dryRun", strconv.FormatBool(options.DryRun))
	return callFor[DeadLettersDeleted](ctx, c, Request{
		Method: http.MethodDelete, Path: "/api/v1/dlq", Query: query, Wait: bulkWait, Idempotent: options.DryRun,
	})
}

// DeleteDeadLetter deletes one dead letter. An unknown id is not an error, and counts as 0.
func (c *Client) DeleteDeadLetter(ctx context.Context, id string) (DeadLettersDeleted, error) {
	return callFor[DeadLettersDeleted](ctx, c, Request{Method: http.MethodDelete, Path: Path("/api/v1/dlq/%s", id)})
}

// DeleteMessageDeadLetters deletes the dead letters that any group has of one message. The error
// matches [ErrNotFound] if there is none.
func (c *Client) DeleteMessageDeadLetters(ctx context.Context, partitionID, transactionID string) (Original, error) {
	return callFor[Original](ctx, c, Request{Method: http.MethodDelete, Path: Path(messagePath, partitionID, transactionID)})
}
