package modes

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

// Every is the interval at which Run polls the flags.
const Every = time.Second

// Store persists flags.
type Store interface {
	Flags(ctx context.Context, flags ...store.Flag) (map[store.Flag]bool, error)
	SetFlags(ctx context.Context, flags map[store.Flag]bool) error
}

// Flag is one flag of a Set.
type Flag struct {
	Key     store.Flag
	Name    string // name in the log
	Default bool   // value if none is stored
}

// Bits is a snapshot of the flags of a Set, with one bit per flag in the order given to NewSet.
type Bits uint32

// On reports whether flag i is on.
func (b Bits) On(i int) bool { return b&(1<<i) != 0 }

// with returns b with the bits in mask replaced by those of values.
func (b Bits) with(mask, values Bits) Bits { return b&^mask | values&mask }

// Set holds up to 32 flags. It is safe for concurrent use.
type Set struct {
	store Store
	log   *slog.Logger
	flags []Flag
	keys  []store.Flag
	// flipped is called, with mu held, whenever the effective flags change. It may be nil.
	flipped func(was, is Bits)
	kick    chan struct{}
	inForce atomic.Uint32

	mu       sync.Mutex // protects the fields below and serializes writes of inForce
	recorded Bits       // the stored values, as last read or written
	unsaved  Bits       // mask of the flags whose local change is not stored
	changes  int        // counts local changes, so that Read can discard a result that one overtook
}

// NewSet returns a Set in which every flag has its default value.
func NewSet(db Store, log *slog.Logger, flags ...Flag) *Set {
	s := &Set{store: db, log: log, flags: flags, kick: make(chan struct{}, 1)}
	for _, f := range flags {
		s.keys = append(s.keys, f.Key)
	}
	s.recorded = s.bits(nil)
	s.inForce.Store(uint32(s.recorded))
	return s
}

// bits converts stored flags to Bits, using the default for each missing flag.
func (s *Set) bits(recorded map[store.Flag]bool) (b Bits) {
	for i, f := range s.flags {
		on, ok := recorded[f.Key]
		if on || !ok && f.Default {
			b |= 1 << i
		}
	}
	return b
}

// InForce returns the flags that are in effect in this process.
func (s *Set) InForce() Bits { return Bits(s.inForce.Load()) }

// Read loads the stored flags and applies them. On an error the flags keep their values.
func (s *Set) Read(ctx context.Context) error {
	s.mu.Lock()
	before := s.changes
	s.mu.Unlock()
	read, err := s.store.Flags(ctx, s.keys...)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changes != before {
		return nil
	}
	now := s.bits(read)
	s.unsaved &^= s.recorded ^ now
	s.recorded = now
	s.apply(ctx, now.with(s.unsaved, s.InForce()))
	return nil
}

// Change applies flags in this process and then stores them. If it returns false, they could not be
// stored and apply only to this process.
func (s *Set) Change(ctx context.Context, flags map[store.Flag]bool) (mirrored bool) {
	var mask Bits
	for i, f := range s.flags {
		if _, ok := flags[f.Key]; ok {
			mask |= 1 << i
		}
	}
	values := s.bits(flags)
	s.change(ctx, mask, values, func() { s.unsaved |= mask })
	if err := s.store.SetFlags(ctx, flags); err != nil {
		s.log.WarnContext(ctx, "switches could not be stored, the change applies only to this process", logging.Err(err))
		return false
	}
	s.change(ctx, mask, values, func() {
		s.unsaved &^= mask
		s.recorded = s.recorded.with(mask, values)
	})
	return true
}

// change applies a local change. It calls note under the lock to update unsaved and recorded.
func (s *Set) change(ctx context.Context, mask, values Bits, note func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes++
	note()
	s.apply(ctx, s.InForce().with(mask, values))
}

// apply makes next the effective flags and logs each one that changed. The caller holds s.mu.
func (s *Set) apply(ctx context.Context, next Bits) {
	was := Bits(s.inForce.Swap(uint32(next)))
	for i, f := range s.flags {
		if was.On(i) != next.On(i) {
			s.log.WarnContext(ctx, "switch changed", slog.String(logging.KeySwitch, f.Name), slog.Bool(logging.KeyOn, next.On(i)))
		}
	}
	if was != next && s.flipped != nil {
		s.flipped(was, next)
	}
}

// Run reads the flags immediately, then every second and after each Kick, until ctx ends. It logs
// when reads start to fail and when they recover.
func (s *Set) Run(ctx context.Context) error {
	every := time.NewTicker(Every)
	defer every.Stop()
	failing := false
	for {
		err := s.Read(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil && !failing:
			s.log.WarnContext(ctx, "switches cannot be read, keeping the previous values", logging.Err(err))
		case err == nil && failing:
			s.log.InfoContext(ctx, "switches can be read again")
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return nil
		case <-every.C:
		case <-s.kick:
		}
	}
}

// Kick makes Run read the flags now. It does not block.
func (s *Set) Kick() {
	select {
	case s.kick <- struct{}{}:
	default: // a read is already pending
	}
}
