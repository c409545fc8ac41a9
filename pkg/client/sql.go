package client

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// Tx is the caller's open transaction on Queen's database. [Pgx], [SQL] and [WrappedSQL] return one.
//
// The transaction's role needs queen.grant_application, and that grant alone selects the tenant.
// The client's token and Header play no part.
type Tx struct {
	queryRow func(ctx context.Context, query string, args ...any) Row
	// source is the object that queryRow calls.
	source any
}

// Row is the result of a query for one row, such as a pgx.Row.
type Row interface {
	Scan(dest ...any) error
}

// PgxTx is the part of pgx.Tx that the SDK needs. Commit is never called, but keeps a pool or a
// connection from being passed by mistake.
type PgxTx[R Row] interface {
	QueryRow(ctx context.Context, query string, args ...any) R
	Commit(ctx context.Context) error
}

// Pgx adapts a pgx.Tx.
func Pgx[R Row](tx PgxTx[R]) Tx {
	return Tx{func(ctx context.Context, query string, args ...any) Row { return tx.QueryRow(ctx, query, args...) }, tx}
}

// SQL adapts a transaction of database/sql.
func SQL(tx *sql.Tx) Tx { return WrappedSQL(tx) }

// WrappedSQL adapts anything with the QueryRowContext and Commit of a *sql.Tx, such as a *sqlx.Tx, or GORM's
// tx.Statement.ConnPool. With a pool or a connection, calls fail with [ErrInvalid].
func WrappedSQL(tx any) Tx {
	wrapper, ok := tx.(interface {
		QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
		Commit() error
	})
	if !ok {
		return Tx{source: tx}
	}
	return Tx{func(ctx context.Context, query string, args ...any) Row {
		return wrapper.QueryRowContext(ctx, query, args...)
	}, tx}
}

// check returns an error unless tx is a transaction. A wrapper can have a Commit method around a pool, so for any type
// but those of database/sql and pgx, two statements must find the same transaction id.
func (tx Tx) check(ctx context.Context) error {
	rejection := invalid("%T is not an open transaction; pass a pgx.Tx to Pgx, a *sql.Tx to SQL, or a wrapper of one to WrappedSQL", tx.source)
	source := reflect.Indirect(reflect.ValueOf(tx.source))
	if tx.queryRow == nil || !source.IsValid() {
		return rejection
	}
	if from := source.Type().PkgPath(); from == "database/sql" || strings.HasPrefix(from, "github.com/jackc/pgx/") {
		return nil
	}
	var ids [2]string
	for i := range ids {
		var err error
		if ids[i], err = tx.call(ctx, `SELECT pg_current_xact_id()::text`); err != nil {
			return fmt.Errorf("check the transaction: %w", err)
		}
	}
	if ids[0] != ids[1] {
		return rejection
	}
	return nil
}

// SendTx sends a message if and when the transaction commits, and returns the message's id. A sweeper
// must be running. Consumers get the payload as PostgreSQL's jsonb prints it.
//
// The id is "" for a duplicate of a delayed message that still waits. A delayed message that turns out
// to be a duplicate when it is due becomes a dead letter of [SendGroup].
func (c *Client) SendTx(ctx context.Context, tx Tx, message Outgoing) (string, error) {
	return c.SendTxAfter(ctx, tx, 0, message)
}

// SendTxAfter is [Client.SendTx] for a message that is delivered after a delay. The delay counts from
// this call by the database's clock, and holds up no other message.
func (c *Client) SendTxAfter(ctx context.Context, tx Tx, delay time.Duration, message Outgoing) (string, error) {
	item, err := c.prepare(ctx, message)
	if err == nil {
		err = tx.check(ctx)
	}
	if err != nil {
		return "", err
	}
	if delay <= 0 {
		delay = item.delay
	} else if err := item.rejectDelay("SendTxAfter"); err != nil {
		return "", err
	}
	var headers, delayMicroseconds, deliverAt any // NULL unless they are given
	if len(item.headers) > 0 {
		encoded, _ := json.Marshal(item.headers) // strings always encode
		headers = string(encoded)
	}
	if delay > 0 {
		delayMicroseconds = roundUp(delay, time.Microsecond)
	}
	if !item.deliverAt.IsZero() {
		deliverAt = item.deliverAt.UTC().Format(time.RFC3339Nano)
	}
	// Text and bigint are the types that every driver and protocol mode passes in the same way.
	query := `SELECT queen.send($1::text, $2::text::jsonb, $3::text, $4::text, $5::text::jsonb,
		COALESCE(clock_timestamp() + $6::bigint * interval '1 microsecond', $7::text::timestamptz)`
	if item.unordered {
		query += `, ordered => false`
	}
	id, err := tx.call(ctx, query+`)::text`, item.queue, string(item.payload), item.partition, item.transactionID, headers, delayMicroseconds, deliverAt)
	if c.sent(err, item); err != nil {
		return "", fmt.Errorf("queen.send: %w", err)
	}
	return id, nil
}

// AckTx completes a message, and the earlier ones of its partition, if and when the transaction
// commits. Call it first: it checks the lease and locks the cursor, so the commit counts even if the
// lease expires meanwhile. The error matches [ErrLeaseLost] if the lease has already ended.
//
// A [Handler] that calls AckTx commits before it returns. Otherwise its message fails with [ErrNotCommitted].
func (c *Client) AckTx(ctx context.Context, tx Tx, m *Message) error {
	if m == nil || m.LeaseID == "" {
		return invalid("AckTx needs a message that was popped with a lease")
	}
	// An ack would also complete an earlier message whose own ack was rolled back. The setting names the last ack of
	// this transaction that still stands. If that is not the earlier one, the query does nothing and returns "".
	const query = `SELECT CASE WHEN $5::text NOT IN ('', COALESCE(current_setting('queen.last_ack', true), '')) THEN ''
		ELSE queen.ack($1::text::uuid, $2::text, $3::text, $4::bigint)::text || set_config('queen.last_ack', $6::text, true) END`
	earlier, name := m.claim.expectAck(), ""
	if earlier != nil {
		name = earlier.ID
	}
	if err := tx.check(ctx); err != nil {
		return err
	}
	done, err := tx.call(ctx, query, m.PartitionID, m.Group, m.LeaseID, m.Offset, name, m.ID)
	if err == nil && done == "" && earlier != nil {
		if err = c.requireCommitted(ctx, earlier); err == nil {
			_, err = tx.call(ctx, query, m.PartitionID, m.Group, m.LeaseID, m.Offset, "", m.ID)
		}
	}
	if err != nil {
		return fmt.Errorf("queen.ack: %w", err)
	}
	m.claim.noteSQLAck(earlier)
	return nil
}

// call runs a query for one text.
func (tx Tx) call(ctx context.Context, query string, args ...any) (string, error) {
	var result sql.NullString
	err := tx.queryRow(ctx, query, args...).Scan(&result)
	if cause, ok := errors.AsType[stateError](err); ok {
		err = databaseError{err, cause.SQLState()}
	}
	return result.String, err
}

// stateError is an error of PostgreSQL, as pgx and lib/pq return it.
type stateError interface {
	error
	SQLState() string
}

// databaseError gives a driver's error the kind of its SQLSTATE.
type databaseError struct {
	error
	state string
}

func (e databaseError) Unwrap() error { return e.error }

func (e databaseError) Is(target error) bool {
	const dataException = "22" // the class of all states for bad values
	switch e.state {
	case "QA001":
		return target == ErrLeaseLost
	case "42501":
		return target == ErrForbidden
	}
	return target == ErrInvalid && strings.HasPrefix(e.state, dataException)
}
