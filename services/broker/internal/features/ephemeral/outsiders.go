package ephemeral

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// announceEvery is a third of the time after which brokers_outside_v1 takes a silent broker for gone.
	announceEvery = 2 * time.Second
	// A count of outsiders is read again in the background after countRefresh. After countExpiry, or if it
	// rejects calls, they wait up to countWait for the new one.
	countRefresh = 500 * time.Millisecond
	countExpiry  = time.Second
	countWait    = 500 * time.Millisecond
)

// outsiders finds the live brokers of the database that are not in this broker's mesh. Each of them would own
// every queue too, and the messages of one would never reach the consumers of another. Only calls
// cause a count, so a broker without ephemeral queues merely announces itself.
type outsiders struct {
	db    sqlcall.Caller
	mesh  *hints.Pool // nil without a mesh
	name  string      // of this run of the broker
	reads singleflight.Group
	last  atomic.Pointer[outsiderCount]
}

type outsiderCount struct {
	brokers int
	at      time.Time
	failed  bool // brokers is that of an earlier count
}

func newOutsiders(db sqlcall.Caller, mesh *hints.Pool) *outsiders {
	o := &outsiders{db: db, mesh: mesh, name: rand.Text()}
	if mesh != nil {
		o.name = mesh.Name()
	}
	o.last.Store(&outsiderCount{})
	return o
}

// announce shows this broker to the others. It must not run before the broker has joined its mesh.
func (o *outsiders) announce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	return o.db.Row(ctx, "announce the broker", `SELECT queen.broker_announce_v1($1)`, []any{o.name}, nil)
}

func (o *outsiders) count(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	known := []string{o.name}
	if o.mesh != nil {
		known = append(known, o.mesh.Names()...)
	}
	brokers := o.last.Load().brokers
	err := o.db.Row(ctx, "count the brokers outside the mesh", `SELECT queen.brokers_outside_v1($1)`, []any{known}, &brokers)
	o.last.Store(&outsiderCount{brokers: brokers, at: time.Now(), failed: err != nil})
	return err
}

// check returns an error while there are outsiders. Without the database, the last count holds and no call waits.
func (o *outsiders) check() error {
	last := o.last.Load()
	if age := time.Since(last.at); age > countRefresh || last.brokers > 0 && age > countRefresh/10 {
		counted := o.reads.DoChan("", func() (any, error) { return nil, o.count(context.Background()) })
		if !last.failed && (age > countExpiry || last.brokers > 0) {
			select {
			case <-counted:
			case <-time.After(countWait):
				o.last.CompareAndSwap(last, &outsiderCount{brokers: last.brokers, at: time.Now(), failed: true})
			}
			last = o.last.Load()
		}
	}
	if last.brokers == 0 {
		return nil
	}
	return wire.EphemeralErrorf(wire.CodeEphemeralUnavailable, "another broker of this database is not in this broker's mesh, so they would have separate ephemeral queues; "+
		"give all brokers the same QUEEN_MESH_PEERS and QUEEN_SYNC_SECRET, and let them reach each other's QUEEN_MESH_PORT")
}
