package limits

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// Positions of the flags of Modes in its Flags.
const (
	pushFlag = iota
	popFlag
)

// ModesDeps are the dependencies of Modes.
type ModesDeps struct {
	Store  FlagStore
	Meter  metric.Meter
	Logger *slog.Logger
	// PopsHeld is called when pop maintenance starts. It must not block, and may be nil.
	PopsHeld func()
}

// Modes holds the push and pop maintenance flags. It is safe for concurrent use.
type Modes struct{ *Flags }

// NewModes returns Modes with both flags off until they are first read.
func NewModes(deps ModesDeps) *Modes {
	m := &Modes{NewFlags(deps.Store, deps.Logger,
		Flag{Key: store.FlagPushMaintenance, Name: "pushMaintenance"}, Flag{Key: store.FlagPopMaintenance, Name: "popMaintenance"})}
	m.flipped = func(_, is FlagBits) {
		if is.On(popFlag) && deps.PopsHeld != nil {
			deps.PopsHeld()
		}
	}
	meters.Flag(deps.Meter, "queen.maintenance_mode_enabled", "1 while push maintenance is on.", m.PushMaintenance)
	meters.Flag(deps.Meter, "queen.pop_maintenance_mode_enabled", "1 while pop maintenance is on.", m.PopMaintenance)
	return m
}

// PushMaintenance reports whether pushes must be kept from the database.
func (m *Modes) PushMaintenance() bool { return m.InForce().On(pushFlag) }

// PopMaintenance reports whether every pop must return an empty response.
func (m *Modes) PopMaintenance() bool { return m.InForce().On(popFlag) }

// SetPush turns push maintenance on or off, as Change does.
func (m *Modes) SetPush(ctx context.Context, on bool) (stored bool) {
	return m.Change(ctx, map[store.Flag]bool{store.FlagPushMaintenance: on})
}

// SetPop turns pop maintenance on or off, as Change does.
func (m *Modes) SetPop(ctx context.Context, on bool) (stored bool) {
	return m.Change(ctx, map[store.Flag]bool{store.FlagPopMaintenance: on})
}

const (
	// FlagsInterval is the interval at which Run polls the flags.
	FlagsInterval = time.Second
	// flagsTimeout limits a read or a change, so that a connection that hangs does not keep a broker from the others' state.
	flagsTimeout = 5 * time.Second
)

// FlagStore persists flags.
type FlagStore interface {
	Flags(ctx context.Context, flags ...store.Flag) (map[store.Flag]bool, error)
	SetFlags(ctx context.Context, flags map[store.Flag]bool) error
}

// Flag describes one of the flags that NewFlags takes.
type Flag struct {
	Key     store.Flag
	Name    string // name in the log
	Default bool   // value if none is stored
}

// FlagBits is a snapshot of the flags, with one bit per flag in the order given to NewFlags.
type FlagBits uint32

// On reports whether flag i is on.
func (b FlagBits) On(i int) bool { return b&(1<<i) != 0 }

// Flags follows up to 32 stored flags. A value is in effect only after the database has it, so all processes converge.
// It is safe for concurrent use.
type Flags struct {
	store    FlagStore
	log      *slog.Logger
	flags    []Flag
	keys     []store.Flag
	defaults FlagBits
	// flipped is called, with mu held, whenever the effective flags change. It may be nil.
	flipped func(was, is FlagBits)
	poll    *wakeup.Poll
	inForce atomic.Uint32
	// followers are read together with these flags.
	followers []*Flags

	mu      sync.Mutex // protects changes and serializes writes of inForce
	changes int        // counts the changes of inForce, so that Read can discard a result that one overtook
}

// NewFlags returns Flags in which every flag has its default value.
func NewFlags(db FlagStore, log *slog.Logger, flags ...Flag) *Flags {
	s := &Flags{store: db, log: log, flags: flags, poll: wakeup.NewPoll()}
	for i, f := range flags {
		s.keys = append(s.keys, f.Key)
		if f.Default {
			s.defaults |= 1 << i
		}
	}
	s.inForce.Store(uint32(s.defaults))
	return s
}

// with returns b with the given flags replaced.
func (s *Flags) with(b FlagBits, flags map[store.Flag]bool) FlagBits {
	for i, f := range s.flags {
		if on, given := flags[f.Key]; on {
			b |= 1 << i
		} else if given {
			b &^= 1 << i
		}
	}
	return b
}

// InForce returns the flags that are in effect in this process.
func (s *Flags) InForce() FlagBits { return FlagBits(s.inForce.Load()) }

// Lead has Read and Run serve other too, in the same statement. Call it before either is in use.
func (s *Flags) Lead(other *Flags) {
	s.followers, s.keys, other.poll = append(s.followers, other), append(s.keys, other.keys...), s.poll
}

// Read loads the stored flags and applies them. On an error the flags keep their values.
func (s *Flags) Read(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, flagsTimeout)
	defer cancel()
	before := map[*Flags]int{}
	for _, f := range append([]*Flags{s}, s.followers...) {
		f.mu.Lock()
		before[f] = f.changes
		f.mu.Unlock()
	}
	read, err := s.store.Flags(ctx, s.keys...)
	if err != nil {
		return err
	}
	for f, changes := range before {
		f.mu.Lock()
		if f.changes == changes {
			f.apply(ctx, f.with(f.defaults, read))
		}
		f.mu.Unlock()
	}
	return nil
}

// Change stores flags and then applies them in this process. If it returns false, it has applied nothing. The
// database may have lost only the confirmation, in which case the next read applies them, as it does in other processes.
func (s *Flags) Change(ctx context.Context, flags map[store.Flag]bool) (stored bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flagsTimeout)
	defer cancel()
	if err := s.store.SetFlags(ctx, flags); err != nil {
		s.log.WarnContext(ctx, "switches could not be stored", logging.Err(err))
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.apply(ctx, s.with(s.InForce(), flags))
	return true
}

// apply makes next the effective flags and logs each one that changed. The caller holds s.mu.
func (s *Flags) apply(ctx context.Context, next FlagBits) {
	was := FlagBits(s.inForce.Swap(uint32(next)))
	for i, f := range s.flags {
		if was.On(i) != next.On(i) {
			s.log.WarnContext(ctx, "switch changed", slog.String(logging.KeySwitch, f.Name), slog.Bool(logging.KeyOn, next.On(i)))
		}
	}
	if was == next {
		return
	}
	if s.changes++; s.flipped != nil {
		s.flipped(was, next)
	}
}

// Run reads the flags immediately, then every second and after each Kick, until ctx ends. It logs
// when reads start to fail and when they recover.
func (s *Flags) Run(ctx context.Context) error {
	failing := false
	read := func(ctx context.Context) time.Duration {
		err := s.Read(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil && !failing:
			s.log.WarnContext(ctx, "switches cannot be read, keeping the previous values", logging.Err(err))
		case err == nil && failing:
			s.log.InfoContext(ctx, "switches can be read again")
		}
		failing = err != nil
		return 0
	}
	read(ctx)
	s.poll.Run(ctx, FlagsInterval, read)
	return nil
}

// Kick makes Run read the flags now. It does not block.
func (s *Flags) Kick() { s.poll.Kick() }
