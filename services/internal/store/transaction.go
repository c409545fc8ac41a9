package store

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// Reasons for a rejected transaction, as the API reports them.
const (
	TxReasonDuplicate   = "duplicate"
	TxReasonAckRejected = "ack_rejected"
	TxReasonMisaligned  = "misaligned"
	TxReasonDBError     = "db_error"
	// These two report key or timer operations that are malformed or too large.
	TxReasonBadRequest = "bad_request"
	TxReasonTooLarge   = "payload_too_large"
)

// TxRejectedError reports a transaction that was rolled back because of its content.
type TxRejectedError struct {
	Reason string
	Text   string       // for the client; ends with "transaction rolled back"
	Code   wire.AckCode // with TxReasonAckRejected
	cause  error
}

// Error implements error.
func (e *TxRejectedError) Error() string { return e.Text }

// Is makes the error match sqlcall.ErrRejected.
func (e *TxRejectedError) Is(target error) bool { return target == sqlcall.ErrRejected }

// Unwrap returns the database error.
func (e *TxRejectedError) Unwrap() error { return e.cause }

const (
	// raisedByProcedure is PgError.Routine for a RAISE, as opposed to an error of PostgreSQL itself.
	raisedByProcedure = "exec_stmt_raise"

	rolledBack = "transaction rolled back"
)

// rejection converts a permanent database error into a TxRejectedError. It returns nil for any other
// error, and for a suspension.
func (t *Transaction) rejection(err error) *TxRejectedError {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) || sqlcall.Classify(err) != sqlcall.Permanent || sqlcall.Ambiguous(err) || sqlcall.Suspended(err) {
		return nil
	}
	rejected := t.kvOrTimerRejection(pg)
	switch {
	case rejected != nil:
	case pg.Code == "23505" && pg.ConstraintName == "": // raised by the procedure, not by an index
		rejected = &TxRejectedError{Reason: TxReasonDuplicate, Text: pg.Message}
	case pg.Code == sqlcall.CodeAckRejected:
		rejected = &TxRejectedError{Reason: TxReasonAckRejected, Code: wire.AckCode(pg.ConstraintName), Text: pg.Message}
	case pg.Code == "22023":
		rejected = &TxRejectedError{Reason: TxReasonMisaligned, Text: pg.Message}
	default:
		rejected = &TxRejectedError{Reason: TxReasonDBError, Text: pg.Message}
	}
	rejected.cause = err
	if !strings.HasSuffix(rejected.Text, rolledBack) {
		rejected.Text += "; " + rolledBack
	}
	return rejected
}

// kvOrTimerRejection converts an error of the key or timer operations. It returns nil if the
// transaction has none, or if they did not cause the error.
func (t *Transaction) kvOrTimerRejection(pg *pgconn.PgError) *TxRejectedError {
	if len(t.KV) == 0 && len(t.Timers) == 0 {
		return nil
	}
	var kv *KVRequestError
	switch {
	case pg.TableName == "kv" && errors.As(KVError(pg), &kv):
		if kv.TooLarge {
			return &TxRejectedError{Reason: TxReasonTooLarge, Text: kv.Error()}
		}
		return &TxRejectedError{Reason: TxReasonBadRequest, Text: kv.Error()}
	case pg.Routine == raisedByProcedure && pg.TableName != "log_timers":
		return nil
	case sqlcall.UnstorableJSON(pg): // includes 22023 from the timer procedure and from the base64 decoder
		return &TxRejectedError{Reason: TxReasonBadRequest, Text: pg.Message}
	}
	return nil
}

type txAckJSON struct {
	PartitionID uuid.UUID    `json:"partitionId"`
	Group       string       `json:"group"`
	Worker      string       `json:"worker,omitempty"`
	Workers     []string     `json:"workers,omitempty"`
	Acks        []txHashJSON `json:"acks,omitzero"`
	failureColumns
	Old    *OldIDs `json:"old,omitempty"`
	Upto   *int64  `json:"uptoOff,omitempty"`
	Count  int     `json:"count,omitempty"`
	Whole  bool    `json:"whole,omitempty"`
	Digest string  `json:"digest,omitempty"`
}

type txHashJSON struct {
	Hash   string    `json:"h"`
	Status AckStatus `json:"status"`
	Offset *int64    `json:"offset,omitempty"`
}

func (t Transaction) encode(key *envelope.Key) ([]byte, error) {
	acks := make([]txAckJSON, len(t.Acks))
	for i := range t.Acks {
		a := &t.Acks[i]
		if len(a.Statuses) != len(a.Hashes) {
			return nil, &TxRejectedError{Reason: TxReasonMisaligned, Text: fmt.Sprintf("ack %d has %d hashes and %d statuses; %s",
				i, len(a.Hashes), len(a.Statuses), rolledBack)}
		}
		if a.Offsets != nil && len(a.Offsets) != len(a.Hashes) {
			return nil, &TxRejectedError{Reason: TxReasonMisaligned, Text: fmt.Sprintf("ack %d has %d hashes and %d offsets; %s",
				i, len(a.Hashes), len(a.Offsets), rolledBack)}
		}
		acks[i] = a.encode(key)
		if !a.Whole {
			acks[i].Digest = hex.EncodeToString(t.Digests)
		}
	}
	request := map[string]any{"acks": acks, "_tenant": t.Tenant, "requireConditions": true}
	for name, ops := range map[string]json.RawMessage{"kv": t.KV, "timers": t.Timers} {
		if len(ops) == 0 {
			continue
		}
		if !json.Valid(ops) {
			return nil, &TxRejectedError{Reason: TxReasonBadRequest, Text: fmt.Sprintf("%s is not valid JSON; %s", name, rolledBack)}
		}
		request[name] = ops
	}
	if t.ProducerSub != "" {
		request["_producerSub"] = t.ProducerSub
	}
	return json.Marshal(request)
}

func (a *TxAck) encode(key *envelope.Key) txAckJSON {
	out := txAckJSON{PartitionID: a.PartitionID, Group: a.Group, Worker: a.Worker, Workers: a.Workers}
	if a.Whole {
		out.Upto, out.Count, out.Whole = &a.End, len(a.Hashes), true
		return out
	}
	out.Acks, out.Old = make([]txHashJSON, len(a.Hashes)), a.Old
	out.failureColumns = columnsOf(a.Failures, key)
	for k := range a.Hashes {
		out.Acks[k] = txHashJSON{Hash: hex.EncodeToString(a.Hashes[k][:]), Status: a.Statuses[k]}
		if a.Offsets != nil {
			out.Acks[k].Offset = &a.Offsets[k]
		}
	}
	return out
}

// Transaction applies pushes, acks, key operations and timer operations atomically
// (log_transaction_v1). It returns *TxRejectedError if the request is rejected, and *KVPreconditionError
// if a required key write fails its condition. In both cases nothing is written. A *KVPreconditionError
// wraps a *TxRejectedError if an ack had also been applied before.
func (s *Store) Transaction(ctx context.Context, t Transaction) (TransactionResult, error) {
	body, err := t.encode(s.db.Keys().Current())
	if err != nil {
		return TransactionResult{}, fmt.Errorf("transaction: write the request: %w", err)
	}
	caller := sqlcall.For(s.db, t.Tenant).ConfirmedIf(func() bool { return len(t.Pushes)+len(t.Acks) == 0 })
	const call = `SELECT queen.log_transaction_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)`
	text, err := pushAndAck(ctx, caller, "transaction", call, t.Pushes, t.CursorWait, body)
	if err != nil {
		var lost *KVPreconditionError
		if errors.As(KVError(err), &lost) {
			return TransactionResult{}, lost
		}
		if rejected := t.rejection(err); rejected != nil {
			return TransactionResult{}, rejected
		}
		return TransactionResult{}, err
	}
	return decodeTransaction(text, t)
}

func decodeTransaction(text []byte, t Transaction) (TransactionResult, error) {
	var resp struct {
		Pushes []pushResult `json:"pushes"`
		Acks   []struct {
			ackResult
			Index int `json:"index"`
		} `json:"acks"`
		KV     json.RawMessage `json:"kv"`
		Timers json.RawMessage `json:"timers"`
		Purged []OffsetRange   `json:"purged"`
	}
	if err := json.Unmarshal(text, &resp); err != nil {
		return TransactionResult{}, fmt.Errorf("transaction: %w: %w", sqlcall.ErrUnreadable, err)
	}
	if resp.Purged != nil && len(resp.Purged) == len(t.Acks) {
		return TransactionResult{Purged: resp.Purged}, nil
	}
	if len(resp.Pushes) != len(t.Pushes) || len(resp.Acks) != len(t.Acks) {
		return TransactionResult{}, fmt.Errorf("transaction: %w: %d and %d results for %d pushes and %d acks", sqlcall.ErrUnreadable,
			len(resp.Pushes), len(resp.Acks), len(t.Pushes), len(t.Acks))
	}
	result := TransactionResult{Acks: make([]AckOutcome, len(t.Acks)), KV: resp.KV}
	if len(resp.Timers) > 0 {
		var err error
		if result.Timers, err = ParseTimersApplied(resp.Timers); err != nil {
			return TransactionResult{}, fmt.Errorf("transaction: %w", err)
		}
	}
	for _, p := range resp.Pushes {
		result.Pushes = append(result.Pushes, PushVerdict(p))
	}
	for _, a := range resp.Acks {
		if a.Index < 0 || a.Index >= len(t.Acks) {
			return TransactionResult{}, fmt.Errorf("transaction: %w: result for ack %d of %d", sqlcall.ErrUnreadable, a.Index, len(t.Acks))
		}
		result.Acks[a.Index] = a.outcome()
		if a.Effects != nil {
			if result.Effects == nil {
				result.Effects = make(map[int]AckEffects)
			}
			result.Effects[a.Index] = a.Effects
		}
		if t.Acks[a.Index].Whole {
			result.Acks[a.Index].Released = true // otherwise the transaction would have been rejected
		}
	}
	return result, nil
}
