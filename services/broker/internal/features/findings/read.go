package findings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// maxQueues limits the queues in a list that a check reads.
const maxQueues = 10_000

const (
	reuseMax = 30 * time.Second
	// cacheEntries is the number of results that are kept. A tenant has about ten.
	cacheEntries = 1024
)

type cacheKey struct {
	tenant uuid.UUID
	name   string
}

func newCache() *dbcall.Cache[cacheKey, any] {
	return dbcall.NewCache[cacheKey, any](cacheEntries, reuseMax)
}

// errNoDatabase fails a check without a finding, because the check "database" has one.
var errNoDatabase = errors.New("the database is unavailable")

// read returns the result of load, or a recent one of the same name and tenant. load must not depend
// on the caller's options.
func read[T any](ctx context.Context, c *checker, name string, load func(context.Context) (T, error)) (T, error) {
	var value T
	if c.noDatabase {
		return value, errNoDatabase
	}
	r := c.cache.Get(ctx, cacheKey{c.tenant, name}, c.usable, func() (any, error) {
		_, err := c.Gate.Slots.Read(ctx, "read of "+name, entry.ErrProcedure, func(ctx context.Context) (_ json.RawMessage, err error) {
			value, err = load(ctx)
			return nil, err
		})
		if err != nil && ctx.Err() == nil {
			c.Logger.WarnContext(ctx, "a check for findings failed", logging.Err(err))
		}
		return value, err
	})
	if r.Err == nil && r.Began.Before(c.oldestRead) {
		c.oldestRead = r.Began
	}
	value, _ = r.Value.(T) // nil if the request has ended
	return value, r.Err
}

// usable reports whether this report may use a cached result. A failure is reused too, so that a read that times
// out leaves the next report time for the others.
func (c *checker) usable(r dbcall.Cached[any]) bool {
	if c.Fresh {
		return r.Began.After(c.began)
	}
	return r.Ended.Add(r.Reuse).After(c.began)
}

// decode parses the result of a procedure.
func decode[T any](doc json.RawMessage, err error) (T, error) {
	var value T
	if err == nil {
		err = json.Unmarshal(doc, &value)
	}
	return value, err
}

// queueList is the result of a procedure that lists queues.
type queueList[T any] struct {
	Queues []T
	Next   string
}

// readQueues is read for such a procedure.
func readQueues[T any](ctx context.Context, c *checker, name string, list entry.Procedure) ([]T, error) {
	page, err := read(ctx, c, name, func(ctx context.Context) (queueList[T], error) { return decode[queueList[T]](list(ctx)) })
	c.noteIfMore(name, page.Next)
	return page.Queues, err
}

// noteIfMore adds a note if a list has a next page.
func (c *checker) noteIfMore(name, next string) {
	if next != "" {
		c.note(fmt.Sprintf("Only %d queues were checked for %s.", maxQueues, name))
	}
}

// databaseState is what can stop messages although the database responds.
type databaseState struct {
	diskFull bool
	// rowSecurity lists the tables with row-level security, and hidden those in which the broker may miss rows.
	rowSecurity, hidden []string
}

func (s *Service) readDatabaseState(ctx context.Context) (state databaseState, err error) {
	err = sqlcall.ForAll(s.DB.DB).Row(ctx, "check the disk and row-level security",
		`SELECT queen.disk_full_v1(), array_agg(r_table ORDER BY r_table), array_agg(r_table ORDER BY r_table) FILTER (WHERE r_hides)
			FROM queen.row_security_v1()`, nil, &state.diskFull, &state.rowSecurity, &state.hidden)
	return state, err
}

func (s *Service) readRolesWithoutStandby(ctx context.Context) (roles []string, err error) {
	err = sqlcall.ForAll(s.DB.DB).Row(ctx, "list the roles that wait for no standby", `SELECT ARRAY(SELECT queen.roles_without_standby_v1() ORDER BY 1)`, nil, &roles)
	return roles, err
}

// scope covers all queues of the tenant, because its callers share the reads.
func (c *checker) scope() sqlcall.Scope { return sqlcall.WholeTenant(c.tenant) }
