package timers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
	"github.com/queenmq/queen/services/sweeper/internal/kv"
)

var (
	errGone     = errors.New("connection lost")
	errDeadlock = &pgconn.PgError{Code: "40P01", Message: "deadlock detected"}
	errMissing  = &pgconn.PgError{Code: "42883", Message: "function does not exist"}
	errRejected = &pgconn.PgError{Code: "22001", Message: "value too long"}
)

// These name the calls that fakeDB records.
const (
	callDue        = "due"
	callClaim      = "claim"
	callFire       = "fire"
	callFail       = "fail"
	callDeadLetter = "deadletter"
	callResume     = "resume"
	callOthers     = "others"
	callSwitches   = "switches"
	callExpire     = "expire"
	callMeasure    = "measure"
	callTables     = "tables"
)

// fakeTimer is a row of the table.
type fakeTimer struct {
	ClaimedTimer
	deliver time.Time
	until   time.Time // end of the lease or backoff
	leased  bool
}

func (f *fakeTimer) visible() time.Time {
	if f.until.After(f.deliver) {
		return f.until
	}
	return f.deliver
}

// fakeDB is an in-memory database that runs on the synctest clock.
type fakeDB struct {
	skew time.Duration // offset of its clock from the local one

	mu          sync.Mutex // protects the fields below
	timers      []*fakeTimer
	fireOff     bool
	expired     int // number of expired keys
	calls       []fakeCall
	cost        map[string]time.Duration
	inject      func(call string, n int) error // injects an error before the call takes effect; n counts from 1
	after       func(call string) error        // injects an error after the call took effect
	poison      string                         // any fire that includes this key fails
	others      bool                           // other sessions are active
	stealing    bool                           // claims return nothing although timers are due
	fired       []string                       // keys, in the order of their frames
	deadLetters []TimerLetter
	failures    []TimerFailure
	counts      map[string]int
}

type fakeCall struct {
	name string
	at   time.Time
	size int // rows requested, or segments fired
}

func newFakeDB() *fakeDB { return &fakeDB{cost: map[string]time.Duration{}, counts: map[string]int{}} }

func (f *fakeDB) now() time.Time { return time.Now().Add(f.skew) }

// begin records a call, waits for its configured duration and applies the injected error.
func (f *fakeDB) begin(ctx context.Context, name string, size int) error {
	f.mu.Lock()
	f.calls = append(f.calls, fakeCall{name, time.Now(), size})
	f.counts[name]++
	n, cost, inject := f.counts[name], f.cost[name], f.inject
	f.mu.Unlock()
	if cost > 0 {
		select {
		case <-time.After(cost):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if inject != nil {
		return inject(name, n)
	}
	return ctx.Err()
}

func (f *fakeDB) end(name string) error {
	if f.after != nil {
		return f.after(name)
	}
	return nil
}

// add schedules n timers in one partition, due after the given delay.
func (f *fakeDB) add(n int, in time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for range n {
		key := fmt.Sprintf("t%04d", len(f.timers)+len(f.fired))
		f.timers = append(f.timers, &fakeTimer{deliver: f.now().Add(in), ClaimedTimer: ClaimedTimer{
			TimerKey:  TimerKey{Tenant: store.DefaultTenant(), Queue: "q", Key: key},
			Partition: "p", Txn: "txn-" + key, MessageID: uuid.New(), Payload: []byte(`{}`),
		}})
	}
}

func (f *fakeDB) TimersDue(ctx context.Context, _ []int16, limit int) (Due, error) {
	if err := f.begin(ctx, callDue, limit); err != nil {
		return Due{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	out := Due{Now: f.now()}
	for _, t := range f.timers {
		in := t.visible().Sub(out.Now)
		if in <= 0 {
			out.Due = min(out.Due+1, limit)
			out.Late = max(out.Late, -in)
		}
		if out.Next == nil || in < *out.Next {
			out.Next = &in
		}
	}
	out.Capped = out.Due == limit
	return out, f.end(callDue)
}

func (f *fakeDB) TimersClaim(ctx context.Context, c TimerClaim) (out []ClaimedTimer, err error) {
	if err := f.begin(ctx, callClaim, c.Rows); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.now()
	for _, t := range f.timers {
		if len(out) == c.Rows || f.stealing || t.visible().After(now) {
			continue
		}
		t.Token, t.leased, t.until, t.Late = uuid.New(), true, now.Add(c.Lease), now.Sub(t.deliver)
		out = append(out, t.ClaimedTimer)
	}
	return out, f.end(callClaim)
}

func (f *fakeDB) TimersFire(ctx context.Context, segs []FireSegment) (out []FireResult, err error) {
	if err := f.begin(ctx, callFire, len(segs)); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range segs {
		if f.poison != "" && slices.Contains(s.Keys, f.poison) {
			return nil, errRejected
		}
	}
	for _, s := range segs {
		rows := f.rows(s.Keys, s.Tokens)
		if len(rows) < len(s.Keys) {
			out = append(out, FireResult{})
			continue
		}
		out = append(out, FireResult{Fired: true})
		f.fired = append(f.fired, s.Keys...)
		f.timers = slices.DeleteFunc(f.timers, func(t *fakeTimer) bool { return rows[t] })
	}
	return out, f.end(callFire)
}

// rows returns the timers that are still leased under the given tokens.
func (f *fakeDB) rows(keys []string, tokens []uuid.UUID) map[*fakeTimer]bool {
	byKey, out := make(map[string]uuid.UUID, len(keys)), map[*fakeTimer]bool{}
	for i, key := range keys {
		byKey[key] = tokens[i]
	}
	for _, t := range f.timers {
		if t.leased && t.Token == byKey[t.Key] && t.until.After(f.now()) {
			out[t] = true
		}
	}
	return out
}

func (f *fakeDB) TimersFail(ctx context.Context, timers []HeldTimer, why TimerFailure) (out Failed, err error) {
	if err := f.begin(ctx, callFail, len(timers)); err != nil {
		return out, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failures = append(f.failures, why)
	for _, h := range timers {
		for _, t := range f.timers {
			if t.Key != h.Key || t.Token != h.Token {
				continue
			}
			t.Token, t.leased, t.until = uuid.Nil, false, f.now().Add(why.Backoff)
			if !why.Transient {
				t.Attempts++
			}
			out.Failed++
			if t.Attempts >= why.MaxAttempts {
				out.Exhausted = append(out.Exhausted, ExhaustedTimer{TimerKey: t.TimerKey, Attempts: t.Attempts})
			}
		}
	}
	return out, f.end(callFail)
}

func (f *fakeDB) TimerDeadLetter(ctx context.Context, l TimerLetter, least int) (archived bool, err error) {
	if err := f.begin(ctx, callDeadLetter, 1); err != nil {
		return false, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	before := len(f.timers)
	f.timers = slices.DeleteFunc(f.timers, func(t *fakeTimer) bool { return t.Key == l.Key && !t.leased && t.Attempts >= least })
	f.deadLetters = append(f.deadLetters, l)
	return len(f.timers) < before, f.end(callDeadLetter)
}

func (f *fakeDB) TimersResume(ctx context.Context, _ time.Duration) error {
	if err := f.begin(ctx, callResume, 0); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range f.timers {
		if t.Attempts == 0 {
			t.Token, t.leased, t.until = uuid.Nil, false, time.Time{}
		}
	}
	return f.end(callResume)
}

func (f *fakeDB) OthersAtWork(ctx context.Context) (bool, error) {
	if err := f.begin(ctx, callOthers, 0); err != nil {
		return false, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.others, f.end(callOthers)
}

func (f *fakeDB) FireEnabled(ctx context.Context) (bool, error) {
	if err := f.begin(ctx, callSwitches, 0); err != nil {
		return false, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.fireOff, nil
}

func (f *fakeDB) KVExpire(ctx context.Context, _ []int16, rows int) (kv.Expired, error) {
	if err := f.begin(ctx, callExpire, rows); err != nil {
		return kv.Expired{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	n := min(f.expired, rows)
	f.expired -= n
	return kv.Expired{Deleted: n, Done: n < rows, Unpruned: f.expired}, nil
}

func (f *fakeDB) KVMeasure(ctx context.Context, _ []int16, tenants int) (kv.Usage, error) {
	return kv.Usage{}, f.begin(ctx, callMeasure, tenants)
}

func (f *fakeDB) SweepTables(ctx context.Context) ([]kv.TableSize, error) {
	return nil, f.begin(ctx, callTables, 0)
}

// called returns the times of the calls with this name, relative to began.
func (f *fakeDB) called(name string, began time.Time) (out []time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.calls {
		if c.name == name {
			out = append(out, c.at.Sub(began))
		}
	}
	return out
}

func (f *fakeDB) sizes(name string) (out []int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.calls {
		if c.name == name {
			out = append(out, c.size)
		}
	}
	return out
}

func (f *fakeDB) left() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.timers)
}

func (f *fakeDB) set(change func(f *fakeDB)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

// bubble is a sweeper on a fakeDB, inside a synctest bubble.
type bubble struct {
	*testing.T
	s         *Sweeper
	db        *fakeDB
	began     time.Time
	announced []string
	reader    *sdkmetric.ManualReader
	cancel    context.CancelFunc
	done      chan struct{}
}

// inBubble runs a test on the synctest clock.
func inBubble(t *testing.T, cfg Config, run func(b *bubble)) {
	t.Helper()
	inLoggedBubble(t, cfg, logtest.New(t), run)
}

func inLoggedBubble(t *testing.T, cfg Config, log *slog.Logger, run func(b *bubble)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &bubble{T: t, db: newFakeDB(), began: time.Now(), reader: sdkmetric.NewManualReader(), done: make(chan struct{})}
		packer, err := segment.NewPacker(segment.DefaultLevel)
		require.NoError(t, err)
		var mu sync.Mutex // protects b.announced
		b.s, err = newSweeper(cfg, Deps{
			Packer: packer, Hints: NewHints(), Log: log, Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(b.reader)).Meter("test"),
			Announce: func(_ uuid.UUID, queue, partition string, n int) {
				mu.Lock()
				defer mu.Unlock()
				b.announced = append(b.announced, fmt.Sprintf("%s/%s %d", queue, partition, n))
			},
		}, b.db, b.db)
		require.NoError(t, err)
		run(b)
		b.stop()
	})
}

// start runs the loop until the test ends.
func (b *bubble) start() {
	ctx, cancel := context.WithCancel(b.Context())
	b.cancel = cancel
	go func() {
		defer close(b.done)
		_ = b.s.Run(ctx)
	}()
	synctest.Wait()
}

func (b *bubble) stop() {
	if b.cancel != nil {
		b.cancel()
		<-b.done
	}
}

// advance advances the clock.
func (b *bubble) advance(d time.Duration) {
	time.Sleep(d) // synctest time
	synctest.Wait()
}

// at returns the time since the test began.
func (b *bubble) at() time.Duration { return time.Since(b.began) }

func (b *bubble) calls(name string) []time.Duration { return b.db.called(name, b.began) }

func (b *bubble) metric(name string) float64 { return telemetrytest.Values(b.T, b.reader)[name] }

// defaults returns the configuration that applies when no variable is set.
func defaults() (c Config) {
	if err := config.Load(&c); err != nil {
		panic(err)
	}
	return c
}
