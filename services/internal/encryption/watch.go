package encryption

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// watchInterval is the time between two checks.
	watchInterval = 5 * time.Second
	// leastInterval limits the checks that changed queues cause.
	leastInterval = 250 * time.Millisecond
)

// Store is the part of the store that a Watch needs.
type Store interface {
	EncryptionState(ctx context.Context) (store.EncryptionState, error)
}

// Watch reports the keys that the process lacks: those that stored data needs, and one to encrypt with if a queue
// encrypts. It is safe for concurrent use.
type Watch struct {
	keys    *envelope.Keyring
	store   Store
	log     *slog.Logger
	last    atomic.Pointer[findings]
	changed chan struct{}
}

// findings is the result of one check.
type findings struct {
	needed, missing []string // key ids
	keyless         bool     // a queue or defaults encrypt, and the process cannot
}

// lacking counts the missing keys. One of those that the data needs can also be the one to encrypt with.
func (f *findings) lacking() int64 {
	if f.keyless && len(f.missing) == 0 {
		return 1
	}
	return int64(len(f.missing))
}

// NewWatch returns a Watch and registers its metrics.
func NewWatch(keys *envelope.Keyring, s Store, meter metric.Meter, log *slog.Logger) (*Watch, error) {
	w := &Watch{keys: keys, store: s, log: log, changed: make(chan struct{}, 1)}
	w.last.Store(&findings{})
	for _, g := range []struct {
		name, help string
		observe    func(*findings, metric.Int64Observer)
	}{
		{"queen.encryption.key_needed", "1 if stored data needs the key, and 0 if this process has the key and no data needs it.", w.observeKeys},
		{"queen.encryption.missing_keys", "Keys that this process lacks, to read stored data or to encrypt for a queue.",
			func(f *findings, o metric.Int64Observer) { o.Observe(f.lacking()) }},
	} {
		_, err := meter.Int64ObservableGauge(g.name, metric.WithDescription(g.help), metric.WithInt64Callback(
			func(_ context.Context, o metric.Int64Observer) error {
				g.observe(w.last.Load(), o)
				return nil
			}))
		if err != nil {
			return nil, fmt.Errorf("create the metrics of encryption: %w", err)
		}
	}
	return w, nil
}

func (w *Watch) observeKeys(f *findings, o metric.Int64Observer) {
	for _, id := range f.needed {
		o.Observe(1, metric.WithAttributes(attribute.String("key_id", id)))
	}
	for _, id := range w.keys.IDs() {
		if !slices.Contains(f.needed, id) {
			o.Observe(0, metric.WithAttributes(attribute.String("key_id", id)))
		}
	}
}

// Err names the missing keys, or is nil if the last check found none.
func (w *Watch) Err() error { return w.last.Load().err() }

func (f *findings) err() error {
	if len(f.missing) == 0 {
		return nil
	}
	return fmt.Errorf("stored data needs the encryption key %s, which is in neither %s nor %s",
		strings.Join(f.missing, " and "), keyVariable, oldKeysVariable)
}

// Verify asks the database now, and returns an error if the process lacks any key.
func (w *Watch) Verify(ctx context.Context) error {
	found, err := w.read(ctx)
	switch {
	case err != nil:
		return err
	case found.keyless && len(found.missing) == 0:
		return fmt.Errorf("a queue or the defaults have encryptionEnabled, so set %s, or end their encryption first", keyVariable)
	}
	return found.err()
}

func (w *Watch) read(ctx context.Context) (*findings, error) {
	state, err := w.store.EncryptionState(ctx)
	if err != nil {
		return nil, err
	}
	return &findings{
		needed: state.NeededKeys, missing: slices.DeleteFunc(slices.Clone(state.NeededKeys), w.keys.Has),
		keyless: state.Queues > 0 && w.keys.Current() == nil,
	}, nil
}

// Keyless reports whether the last check found a queue or defaults that encrypt, while the process has no key for that.
func (w *Watch) Keyless() bool { return w.last.Load().keyless }

// QueueChanged brings the next check of a process without a key forward, because the queue may have begun to encrypt.
func (w *Watch) QueueChanged(uuid.UUID, string, bool) {
	if w.keys.Current() != nil {
		return
	}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// Component checks once at the start, and then regularly.
func (w *Watch) Component() lifecycle.Component {
	return lifecycle.Component{Name: "encryption keys", Start: w.start, Run: w.run}
}

func (w *Watch) start(ctx context.Context) error {
	if ids := w.keys.IDs(); len(ids) > 0 {
		w.log.InfoContext(ctx, "encryption service initialized (AES-256-GCM)",
			slog.String(logging.KeyEncryptsWith, w.keys.Current().ID()), slog.String(logging.KeyDecryptsWith, strings.Join(ids, ",")))
	}
	return w.check(ctx)
}

func (w *Watch) run(ctx context.Context) error {
	for lifecycle.Sleep(ctx, leastInterval) {
		select {
		case <-ctx.Done():
			return nil
		case <-w.changed:
		case <-time.After(watchInterval - leastInterval):
		}
		_ = w.check(ctx)
	}
	return nil
}

// check reads the state and logs what has changed. After a failure the last findings stay. That is
// safe, because SQL never hands out data whose key the session lacks.
func (w *Watch) check(ctx context.Context) error {
	now, err := w.read(ctx)
	if err != nil {
		w.log.DebugContext(ctx, "the needed encryption keys could not be read", logging.Err(err)) // other components report an outage
		return err
	}
	before := w.last.Swap(now)
	if len(now.missing) > 0 && !slices.Equal(now.missing, before.missing) {
		w.log.ErrorContext(ctx, "an encryption key is missing, so this process cannot read some of the data", logging.Err(w.Err()))
	}
	if len(now.missing) == 0 && len(before.missing) > 0 {
		w.log.InfoContext(ctx, "this process has all encryption keys that the stored data needs")
	}
	if now.keyless && !before.keyless {
		w.log.ErrorContext(ctx, "queues have encryptionEnabled, but this process has no key, so it stores no message for them",
			slog.String(logging.KeyVariable, keyVariable))
	}
	return nil
}
