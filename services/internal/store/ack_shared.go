package store

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// The reasons for which a shared transaction leaves an ack out.
var (
	// ErrSlowAck means that the ack needs a long search, and must be sent with AckItems.
	ErrSlowAck = errors.New("the ack needs a transaction of its own")
	// errCursorBusy has the SQLSTATE of a lock timeout, so that it is classified and reported like one.
	errCursorBusy = sqlcall.MarkLocked(&pgconn.PgError{Severity: "ERROR", Code: "55P03", Message: "another transaction has locked the cursor"})
)

// sharedAck is an element of the argument of log_ack_shared_v1.
type sharedAck struct {
	Partition uuid.UUID   `json:"pid"`
	Group     string      `json:"grp"`
	Worker    string      `json:"worker"`
	Hashes    []string    `json:"hashes"`
	Statuses  []AckStatus `json:"statuses"`
	Offsets   []int64     `json:"offsets"`
	Purged    string      `json:"purged,omitempty"`
	IDs       []byte      `json:"ids"`
	failureColumns
}

// AckShared is AckItems for several different cursors in one transaction (log_ack_shared_v1). It waits
// for none of them; see AckReport.LeftOut. wait limits any other wait for a lock. The reports are aligned with acks.
func (s *Store) AckShared(ctx context.Context, acks []AckItems, wait time.Duration) ([]AckReport, error) {
	rows := make([]sharedAck, len(acks))
	for i := range acks {
		a, r := &acks[i], &rows[i]
		*r = sharedAck{Partition: a.PartitionID, Group: a.Group, Worker: a.Worker, Statuses: a.Statuses, Offsets: a.Offsets}
		for _, h := range a.Hashes {
			r.Hashes = append(r.Hashes, `\x`+hex.EncodeToString(h[:]))
		}
		if a.Old != nil {
			r.Purged, r.IDs = fmt.Sprintf("[%d,%d)", a.Old.From, a.Old.To), a.Old.Hashes
		}
		r.failureColumns = columnsOf(a.Failures, s.db.Keys().Current())
	}
	body, err := json.Marshal(rows)
	if err != nil {
		return nil, fmt.Errorf("encode acks: %w", err)
	}
	var results []ackResult
	if err := s.lockingCursors(ctx, "shared ack", wait, &results, `SELECT queen.log_ack_shared_v1($1)`, string(body)); err != nil {
		return nil, err
	}
	if len(results) != len(acks) {
		return nil, fmt.Errorf("shared ack: %w: %d results for %d acks", sqlcall.ErrUnreadable, len(results), len(acks))
	}
	reports := make([]AckReport, len(results))
	for i := range results {
		reports[i] = results[i].report()
	}
	return reports, nil
}

// DLQShared is DLQHead for several different cursors in one transaction (log_dlq_shared_v2). A locked
// cursor is left out. A payload that only the server finds unfit for jsonb fails the call
// with a Permanent error; DLQHead stores it. The outcomes are aligned with letters.
func (s *Store) DLQShared(ctx context.Context, letters []DeadLetter) ([]DLQOutcome, error) {
	n := len(letters)
	pids, ids, offsets := make([]uuid.UUID, n), make([]uuid.UUID, n), make([]int64, n)
	groups, workers, txns, payloads := make([]string, n), make([]string, n), make([]string, n), make([]string, n)
	reasons, keys, causes, headers := make([]string, n), make([]string, n), make([]string, n), make([]string, n)
	sealed, errorCauses := make([]string, n), make([]string, n)
	for i := range letters {
		d := &letters[i]
		e, err := s.errorOf(ctx, d)
		if err != nil {
			return nil, err
		}
		reasons[i], sealed[i], errorCauses[i] = e.text, e.sealed, e.cause
		pids[i], ids[i], offsets[i], groups[i], workers[i], txns[i] = d.PartitionID, d.MessageID, d.Offset, d.Group, d.Worker, d.TransactionID
		keys[i], causes[i], headers[i] = d.KeyID, string(d.Cause), string(d.Headers)
		if !d.Gone {
			payloads[i] = string(Snapshot(d.Payload))
		}
	}
	for {
		text, err := sqlcall.ForAll(s.db).JSON(ctx, "shared dead-letter", `SELECT queen.log_dlq_shared_v2($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)`,
			pids, groups, workers, offsets, ids, txns, payloads, reasons, keys, causes, headers, sealed, errorCauses)
		if err != nil {
			return nil, err
		}
		var out struct {
			Results []DLQOutcome `json:"results"`
			Encrypt []int        `json:"encrypt"`
		}
		if err = json.Unmarshal(text, &out); err == nil && len(out.Results) == n {
			return out.Results, nil
		}
		key := s.db.Keys().Current()
		if err != nil || key == nil || len(out.Encrypt) == 0 {
			return nil, fmt.Errorf("shared dead-letter: %w", errors.Join(sqlcall.ErrUnreadable, err))
		}
		for _, i := range out.Encrypt {
			keys[i], payloads[i] = key.ID(), string(key.Seal(nil, letters[i].Payload))
			if sealed[i] == "" {
				e := sealError(key, reasons[i])
				reasons[i], sealed[i], errorCauses[i] = e.text, e.sealed, e.cause
			}
		}
	}
}

// PartitionSpan is a range of offsets in one partition.
type PartitionSpan struct {
	PartitionID uuid.UUID
	OffsetRange
}

// spanBytes is the size of blobs after which SpanSegments stops.
const spanBytes = 4 << 20

// SpanSegments returns the stored segments of each span, without creation times
// (log_span_segments_v1). To bound its memory it may cover only the first spans, but at least one.
func (s *Store) SpanSegments(ctx context.Context, spans []PartitionSpan) (found [][]Segment, err error) {
	pids, firsts, lasts := make([]uuid.UUID, len(spans)), make([]int64, len(spans)), make([]int64, len(spans))
	for i, span := range spans {
		pids[i], firsts[i], lasts[i] = span.PartitionID, span.From, span.To-1
	}
	err = sqlcall.ForAll(s.db).Do(ctx, "read segments", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_bases, r_ends, r_blobs FROM queen.log_span_segments_v1($1, $2, $3, $4)`, pids, firsts, lasts, spanBytes)
		if err != nil {
			return err
		}
		found, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (segments []Segment, err error) {
			var bases, ends []int64
			var blobs [][]byte
			err = row.Scan(&bases, &ends, &blobs)
			for i := range blobs {
				segments = append(segments, Segment{Base: bases[i], End: ends[i], Blob: blobs[i]})
			}
			return segments, err
		})
		return err
	})
	return found, err
}
