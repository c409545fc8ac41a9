package pgdb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// A split promotes a standby while its primary stays in use. To a process that lists both it looks like
// a failover, so this file asks the database which cell it belongs to.

// The reasons why a pool with Config.OneCell rejects a server that it may use later.
var (
	ErrStandby      = errors.New("the server is a standby")
	ErrInactiveCopy = errors.New("the database is the copy of a split that has not finished (see queen-broker split --help)")
)

var errOtherCell = errors.New("the database belongs to another cell; restart the service to use it")

// cellInterval is how often the cell of the current server is read again. Only a restore changes it.
const cellInterval = time.Minute

// cell is the result of split_cell_v1.
type cell struct {
	id       string
	inactive bool
	read     time.Time
}

// inOtherCell reports whether a split has separated the two servers.
func (s *serverState) inOtherCell(other *serverState) bool {
	return s.cell != nil && other.cell != nil && s.cell.id != other.cell.id && s.cluster == other.cluster && s.instance != other.instance
}

// readCell sets s.cell, unless the server is a standby or lacks the schema.
func (t *tracker) readCell(ctx context.Context, conn *pgconn.PgConn, s *serverState) error {
	if !t.oneCell || s.role == roleStandby {
		return nil
	}
	if known := t.current(); known != nil && known.identity == s.identity && known.cell != nil && time.Since(known.cell.read) < cellInterval {
		s.cell = known.cell
		return nil
	}
	results, err := conn.Exec(ctx, `SELECT * FROM queen.split_cell_v1()`).ReadAll()
	if code := SQLState(err); code == codeUndefinedSchema || strings.HasPrefix(code, classAccessRule) {
		return nil // the check of the schema reports this
	}
	if err != nil {
		return fmt.Errorf("identify the cell: %w", err)
	}
	row := results[0].Rows[0]
	s.cell = &cell{id: string(row[0]), inactive: string(row[1]) == "t", read: time.Now()}
	return nil
}
