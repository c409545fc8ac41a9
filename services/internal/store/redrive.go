package store

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// RedriveFilter selects the dead letters of a redrive. The queue and ToQueue are required, and the
// paging fields are ignored.
type RedriveFilter struct {
	DLQFilter
	ToQueue    string
	Unreadable []uuid.UUID // dead letters that an earlier step could not read
	// Most ends a count at that many ready dead letters, unless it is 0. The others are then not counted.
	Most int
}

// addKeys adds the filter keys that only a redrive has.
func (f RedriveFilter) addKeys(out listing.Filters) {
	out.Text("toQueue", f.ToQueue)
	if f.Most > 0 {
		out["most"] = f.Most
	}
	if len(f.Unreadable) > 0 {
		out["unreadable"] = f.Unreadable
	}
}

// RedriveCounts counts what a filter matches. Ready counts messages, and the others dead letters.
type RedriveCounts struct {
	Ready      int64 `json:"ready"`
	Replayed   int64 `json:"replayed"` // their message is already in ToQueue
	Timer      int64 `json:"timer"`
	KeyMissing int64 `json:"keyMissing"`
	Unreadable int64 `json:"unreadable"`
}

// RedriveCount counts what a filter matches (log_redrive_count_v1). It returns false for an unknown
// queue.
func (s *Store) RedriveCount(ctx context.Context, f RedriveFilter) (RedriveCounts, bool, error) {
	body, err := f.Argument(ctx, s.db, f.addKeys)
	if err != nil {
		return RedriveCounts{}, false, fmt.Errorf("count dead letters: %w", err)
	}
	var counts *RedriveCounts
	err = sqlcall.For(s.db, f.Tenant).Row(ctx, "count dead letters", `SELECT queen.log_redrive_count_v1($1)`, []any{body}, &counts)
	if err != nil || counts == nil {
		return RedriveCounts{}, false, err
	}
	return *counts, true, nil
}

// RedrivePlan lists the next messages of a redrive. Those of one partition are adjacent and in order.
type RedrivePlan struct {
	Messages [][]uuid.UUID // the ids of each message's dead letters
	Oldest   time.Time     // no dead letter that is left to replay is older
	Now      time.Time     // on the database's clock
}

// RedrivePlan chooses up to limit messages, oldest first (log_redrive_plan_v1).
func (s *Store) RedrivePlan(ctx context.Context, f RedriveFilter, limit int) (plan RedrivePlan, err error) {
	body, err := f.Argument(ctx, s.db, f.addKeys)
	if err != nil {
		return plan, fmt.Errorf("plan redrive: %w", err)
	}
	err = sqlcall.For(s.db, f.Tenant).Confirmed().Do(ctx, "plan redrive", func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, `SELECT r_ids, r_oldest, r_now FROM queen.log_redrive_plan_v1($1, $2)`, body, limit)
		var ids []uuid.UUID
		var oldest time.Time
		plan.Messages = nil
		_, err := pgx.ForEachRow(rows, []any{&ids, &oldest, &plan.Now}, func() error {
			if plan.Messages == nil {
				plan.Oldest = oldest
			}
			plan.Messages, ids = append(plan.Messages, ids), nil
			return nil
		})
		return err
	})
	return plan, err
}

// RedriveMessage is a message of a plan with its payload.
type RedriveMessage struct {
	Index     int // in the list that was read
	Partition string
	Payload   []byte // decrypted; nil if the dead letter is unreadable
	Headers   []byte // from headers.Parse
}

// RedriveRead reads messages of a plan in order, up to the one that exceeds maxBytes
// (log_redrive_read_v1). It leaves out those that another call has replayed or deleted.
func (s *Store) RedriveRead(ctx context.Context, f RedriveFilter, messages [][]uuid.UUID, maxBytes int) (out []RedriveMessage, err error) {
	firsts := make([]uuid.UUID, len(messages))
	for i, ids := range messages {
		firsts[i] = ids[0]
	}
	err = sqlcall.For(s.db, f.Tenant).Do(ctx, "read dead letters", func(ctx context.Context, conn *pgx.Conn) (err error) {
		rows, _ := conn.Query(ctx, `SELECT r_ord - 1, r_partition, r_payload, r_headers, r_sealed FROM queen.log_redrive_read_v1($1, $2, $3)`, firsts, f.ToQueue, maxBytes)
		out, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (m RedriveMessage, err error) {
			var sealed bool
			var payload []byte
			if err = row.Scan(&m.Index, &m.Partition, &payload, &m.Headers, &sealed); err != nil {
				return m, err
			}
			if parsed, invalid := headers.Parse(m.Headers); invalid == nil {
				m.Headers = parsed
				m.Payload, _ = OpenSnapshot(s.db.Keys(), payload, sealed)
			}
			return m, nil
		})
		return err
	})
	return out, err
}

// RedriveDrop deletes up to rows matching dead letters whose message is already in f.ToQueue, and
// returns their number (log_redrive_drop_v1).
func (s *Store) RedriveDrop(ctx context.Context, f RedriveFilter, rows int) (n int64, err error) {
	body, err := f.Argument(ctx, s.db, f.addKeys)
	if err != nil {
		return 0, fmt.Errorf("delete replayed dead letters: %w", err)
	}
	err = sqlcall.For(s.db, f.Tenant).Confirmed().Row(ctx, "delete replayed dead letters", `SELECT queen.log_redrive_drop_v1($1, $2)`, []any{body, rows}, &n)
	return n, err
}
