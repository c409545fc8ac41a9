package ephemeral

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wire"
)

// Ceilings of the options that no variable bounds.
const (
	MaxLeaseSeconds = 86_400
	MaxRetryLimit   = 1000
	MaxTTLSeconds   = 365 * 86_400
)

const (
	databaseTimeout = 5 * time.Second
	// reloadInterval is how long a broker that missed a call can have an outdated declaration.
	reloadInterval = 30 * time.Second
	reloadPage     = 1000
)

// inForce applies this broker's defaults and ceilings. 0 selects the default of a bound or a lease.
func inForce(c config.Ephemeral, sent Options) memqueue.Options {
	value := func(n *int) int { return max(*cmp.Or(n, new(int)), 0) }
	window := cmp.Or(sent.WindowBuffer, new(Window))
	return memqueue.Options{
		MaxBytes:     min(cmp.Or(int64(value(sent.MaxBytes)), c.QueueMaxBytes), c.QueueMaxBytes),
		MaxLength:    min(cmp.Or(value(sent.MaxLength), c.QueueMaxLength), c.QueueMaxLength),
		Policy:       cmp.Or(sent.Policy, memqueue.PolicyReject),
		TTLSeconds:   min(value(sent.TTLSeconds), MaxTTLSeconds),
		LeaseSeconds: min(cmp.Or(value(sent.LeaseSeconds), c.LeaseSeconds), MaxLeaseSeconds),
		RetryLimit:   min(max(*cmp.Or(sent.RetryLimit, &c.RetryLimit), 1), MaxRetryLimit),
		WindowBuffer: memqueue.Window{
			Ms: min(value(window.Ms), int(memqueue.MaxEphemeralWait.Milliseconds())), Count: min(value(window.Count), memqueue.MaxEphemeralItems),
		},
	}
}

// clamped returns a warning for each option that is not applied as it was sent.
func clamped(c config.Ephemeral, sent Options) (w wire.Warnings) {
	o, window := inForce(c, sent), cmp.Or(sent.WindowBuffer, new(Window))
	check := func(name string, sent *int, inForce int) {
		if sent != nil && *sent > inForce {
			w = w.With(fmt.Sprintf("%s is lowered to its ceiling of %d", name, inForce))
		}
	}
	check("maxBytes", sent.MaxBytes, int(o.MaxBytes))
	check("maxLength", sent.MaxLength, o.MaxLength)
	check("ttlSeconds", sent.TTLSeconds, o.TTLSeconds)
	check("leaseSeconds", sent.LeaseSeconds, o.LeaseSeconds)
	check("retryLimit", sent.RetryLimit, o.RetryLimit)
	if sent.RetryLimit != nil && *sent.RetryLimit == 0 {
		w = w.With("retryLimit is raised to 1, which is a single delivery")
	}
	check("windowBuffer.ms", window.Ms, o.WindowBuffer.Ms)
	check("windowBuffer.count", window.Count, o.WindowBuffer.Count)
	return w
}

// removedLimits returns a warning for each limit that a declaration removes by omitting it.
func removedLimits(c config.Ephemeral, previous json.RawMessage, sent Options) (w wire.Warnings) {
	var stored Options
	if json.Unmarshal(previous, &stored) != nil { // the queue was not declared
		return nil
	}
	before, after := inForce(c, stored), inForce(c, sent)
	check := func(name string, sent *int, before, after int) {
		if sent == nil && before != after {
			w = w.With(fmt.Sprintf("%s was %d and is now %d, because the request replaced all options and omitted it", name, before, after))
		}
	}
	check("maxBytes", sent.MaxBytes, int(before.MaxBytes), int(after.MaxBytes))
	check("maxLength", sent.MaxLength, before.MaxLength, after.MaxLength)
	check("ttlSeconds", sent.TTLSeconds, before.TTLSeconds, after.TTLSeconds)
	return w
}

// Configure stores a declaration, applies it on all brokers and returns it.
func (s *Service) Configure(ctx context.Context, by Caller, queue string, options Options) (json.RawMessage, wire.Warnings, error) {
	c := &call{Caller: by, Verb: verbDeclared, Queue: queue}
	if err := s.gate.admit(by.Tenant); err != nil {
		return nil, nil, err
	}
	if err := s.queues.AdmitDeclaration(c.key(), s.gate.allowance(by.Tenant)); err != nil {
		return nil, nil, err
	}
	text, err := json.Marshal(options)
	if err != nil {
		return nil, nil, err
	}
	storing, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	var previous json.RawMessage
	stored, err := entry.InSlot(storing, s.Gate.Slots, "declare", func(ctx context.Context) (_ json.RawMessage, err error) {
		if previous, err = s.database().EphemeralOptions(ctx, by.Tenant, queue); err != nil {
			return nil, err
		}
		return s.database().DeclareEphemeral(ctx, by.Tenant, queue, text)
	})
	if err != nil {
		return nil, nil, databaseError(wire.CodeEphemeralConfigureFailed, "the declaration could not be stored", err)
	}
	warnings := clamped(s.cfg, options).With(removedLimits(s.cfg, previous, options)...)
	if _, err := s.onAll(ctx, c); err != nil {
		warnings = warnings.With("the options are stored, but the broker that owns the queue has not applied them yet")
	}
	return stored, warnings, nil
}

// Reset empties a queue, and returns the number of messages that it held.
func (s *Service) Reset(ctx context.Context, by Caller, queue string) (dropped int, err error) {
	if err := s.gate.admit(by.Tenant); err != nil {
		return 0, err
	}
	all, err := s.onAll(ctx, &call{Caller: by, Verb: verbReset, Queue: queue})
	return all.Count, err
}

// Deletion is the response to the deletion of a queue.
type Deletion struct {
	Queue         string   `json:"queue"`
	Deleted       bool     `json:"deleted"`
	Declared      bool     `json:"declared"`
	PollingGroups []string `json:"pollingGroups,omitempty"`
}

// Delete removes a queue and its declaration. An implicit queue can be deleted during an outage of
// the database, but not while commits wait for a standby: a queue also looks implicit once this broker
// has read an earlier deletion, which a failover may take back.
func (s *Service) Delete(ctx context.Context, by Caller, queue string) (Deletion, error) {
	if err := s.gate.admit(by.Tenant); err != nil {
		return Deletion{}, err
	}
	c := &call{Caller: by, Verb: verbDelete, Queue: queue}
	storing, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	declared, err := entry.InSlot(storing, s.Gate.Slots, "undeclare", func(ctx context.Context) (bool, error) {
		return s.database().UndeclareEphemeral(ctx, by.Tenant, queue)
	})
	if err != nil && (!dbcall.Outage(err) || dbcall.Unconfirmed(err) || s.queues.Declared(c.key())) {
		return Deletion{}, databaseError(wire.CodeEphemeralDeleteFailed, "the declaration could not be removed", err)
	}
	all, err := s.onAll(ctx, c)
	if declared && hasCode(err, wire.CodeEphemeralForwardFailed) {
		err = &wire.EphemeralError{
			Code: wire.CodeEphemeralForwardFailed, Cause: err,
			Text: "the declaration was removed, but the broker that owns the queue did not respond and may still hold its messages; delete it again",
		}
	}
	return Deletion{Queue: queue, Deleted: declared || all.Count > 0, Declared: declared, PollingGroups: all.Polling}, err
}

// onAll runs a call on all brokers and adds up their counts. It fails only if the owner of the queue
// does: the others hold no messages or waiting pops, and reload the declarations.
func (s *Service) onAll(ctx context.Context, c *call) (all reply, err error) {
	results := s.everywhere(ctx, c)
	owner := s.owner(c.key())
	for _, r := range results {
		if all.Count += r.Count; r.from(owner) {
			all.Polling, err = r.Polling, r.err
		}
	}
	return all, err
}

func databaseError(code, text string, err error) error {
	if dbcall.Outage(err) || errors.Is(err, context.DeadlineExceeded) {
		code, text = wire.CodeEphemeralUnavailable, text+": "+dbcall.Detail(err)
	}
	return &wire.EphemeralError{Code: code, Text: text, Cause: err}
}

// exclusively runs f while no other declaration is being read or applied.
func (s *Service) exclusively(ctx context.Context, f func(ctx context.Context) error) error {
	if err := s.declaring.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.declaring.Release(1)
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	return f(ctx)
}

func (s *Service) deleteHere(ctx context.Context, key memqueue.Key) (r reply, err error) {
	s.deletions.record(key)
	err = s.exclusively(ctx, func(context.Context) error {
		if existed, polling := s.queues.Delete(key); existed {
			r = reply{Count: 1, Polling: polling}
		}
		return nil
	})
	return r, err
}

// refresh applies the stored declaration of a queue. Each broker reads it, so that concurrent
// changes end in the same state everywhere.
func (s *Service) refresh(ctx context.Context, key memqueue.Key) error {
	return s.exclusively(ctx, func(ctx context.Context) error {
		options, err := s.database().EphemeralOptions(s.Admission.Admitting(ctx, limits.ClassConfigure), key.Tenant, key.Queue)
		if err != nil || options == nil {
			return err
		}
		return s.declare(key, options)
	})
}

func (s *Service) declare(key memqueue.Key, stored json.RawMessage) error {
	var options Options
	unreadable := json.Unmarshal(stored, &options) // the readable options of such a row still apply
	if err := cmp.Or(s.queues.Declare(key, inForce(s.cfg, options)), unreadable); err != nil {
		return fmt.Errorf("declare the ephemeral queue %q: %w", key.Queue, err)
	}
	return nil
}

// reload applies all stored declarations, and deletes the declared queues that have none.
func (s *Service) reload(ctx context.Context) error {
	finish := s.queues.BeginReload()
	var after Position
	var skipped error
	for more := true; more; {
		if err := s.exclusively(ctx, func(ctx context.Context) error {
			page, next, err := s.database().EphemeralDeclarations(ctx, after, reloadPage)
			for _, d := range page {
				skipped = cmp.Or(s.declare(memqueue.Key{Tenant: d.Tenant, Queue: d.Queue}, d.Options), skipped)
			}
			after, more = next, len(page) == reloadPage
			return err
		}); err != nil {
			return err
		}
	}
	finish()
	return skipped
}

// Reload has the declarations read again within a second. It does not block.
func (s *Service) Reload() { s.reloaded.Store(nil) }

func (s *Service) reloadIfDue(ctx context.Context) error {
	if at := s.reloaded.Load(); at != nil && time.Since(*at) < reloadInterval {
		return nil
	}
	s.reloaded.Store(new(time.Now()))
	err := s.reload(ctx)
	if err != nil {
		s.Reload()
	}
	return err
}

// deletions tells the pops of this broker's clients that their queue was deleted while they waited.
// The owner knows it too, but a pop outlives the owner and would create the queue on the next one.
type deletions struct {
	mu      sync.Mutex
	watches map[memqueue.Key]*deletionWatch
}

// deletionWatch is shared by the pops that began since the queue's last deletion.
type deletionWatch struct {
	pops    int // guarded by deletions.mu
	deleted atomic.Bool
}

// watch returns a flag that the queue's next deletion sets, until stop is called.
func (d *deletions) watch(key memqueue.Key) (deleted *atomic.Bool, stop func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.watches[key]
	if w == nil {
		w = new(deletionWatch)
		d.watches[key] = w
	}
	w.pops++
	return &w.deleted, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if w.pops--; w.pops == 0 && d.watches[key] == w {
			delete(d.watches, key)
		}
	}
}

func (d *deletions) record(key memqueue.Key) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if w := d.watches[key]; w != nil {
		w.deleted.Store(true)
		delete(d.watches, key)
	}
}
