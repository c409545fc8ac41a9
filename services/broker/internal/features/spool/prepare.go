package spool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// workers is the number of partitions whose messages are packed, or whose dedup windows are loaded, at once.
	workers = 4
	// smallWindow is the number of transaction ids up to which the database checks a partition's whole
	// window. That is faster than loading it into the cache, and as short as the check above a
	// watermark (invariant no-dedup-scan-under-lock).
	smallWindow = 64
)

var errPack = errors.New("pack a segment")

// prepare packs the writes and attaches their dedup watermarks. With reread it packs all of them
// again, by options that it reads from the database.
//
// Generated ids are checked too, because the producer has learnt them and may have pushed them to
// another broker.
func (d *drain) prepare(ctx context.Context, writes []*partitionWrite, reread bool) ([]store.PushSegment, error) {
	err := inParallel(writes, func(b *partitionWrite) error {
		if b.segment.Count > 0 && !reread {
			return nil
		}
		return d.pack(ctx, b, reread)
	})
	if err != nil {
		return nil, err
	}
	var cold []*partitionWrite
	for _, b := range writes {
		m, ok := d.Dedup.TryMark(b.to, b.segment.Hashes)
		if !ok {
			m, cold = dedup.Mark{Verified: store.VerifiedNone}, append(cold, b)
		}
		b.setWatermark(m)
	}
	if len(cold) > 0 {
		err = d.loadWatermarks(ctx, cold)
	}
	return segmentsOf(writes), err
}

// loadWatermarks loads the dedup windows that are not small.
func (d *drain) loadWatermarks(ctx context.Context, cold []*partitionWrite) error {
	sizes, err := d.Store.ProbeSizes(ctx, segmentsOf(cold))
	if err != nil {
		return err
	}
	var large []*partitionWrite
	for i, size := range sizes {
		if size > smallWindow {
			large = append(large, cold[i])
		}
	}
	return inParallel(large, func(b *partitionWrite) error {
		b.setWatermark(d.Dedup.Mark(ctx, b.to, b.segment.Hashes))
		return nil
	})
}

func (b *partitionWrite) setWatermark(m dedup.Mark) {
	s := &b.segment
	s.PartitionID, s.Window, s.Verified, s.Suspects = m.PartitionID, m.Window, m.Verified, m.Suspects
}

func segmentsOf(writes []*partitionWrite) []store.PushSegment {
	segments := make([]store.PushSegment, len(writes))
	for i, b := range writes {
		segments[i] = b.segment
	}
	return segments
}

// inParallel calls fn for the writes and returns the first error.
func inParallel(writes []*partitionWrite, fn func(*partitionWrite) error) error {
	var group errgroup.Group
	for first := range min(workers, len(writes)) {
		group.Go(func() (err error) {
			for i := first; i < len(writes) && err == nil; i += workers {
				err = fn(writes[i])
			}
			return err
		})
	}
	return group.Wait()
}

// errNoKey is the error of a push that a broker without a key does not spool.
const errNoKey = writeError("the queue may encrypt its payloads, and this broker has no key for the spool; set QUEEN_ENCRYPTION_KEY")

// findSecret reports for each part whether its queue encrypts, and fails those parts if the broker has no key. While the
// database cannot say, such a broker takes every queue to encrypt if any was known to.
func (s *Spool) findSecret(ctx context.Context, parts []produce.Part, reachable bool) []bool {
	ctx, cancel := context.WithTimeout(s.Admission.Admitting(ctx, limits.ClassPush), windowWait)
	defer cancel()
	keyless, anyEncrypts, read := s.Keys.Current() == nil, s.KeyWatch.Keyless(), s.Settings.Get
	if anyEncrypts {
		read = s.Settings.Read
	}
	secret := make([]bool, len(parts))
	for i := range parts {
		p := &parts[i]
		q, _ := s.Settings.Last(p.Tenant, p.Queue)
		secret[i] = anyEncrypts || q.EncryptionEnabled
		// With a key, old options are enough, because the drain also asks the queue.
		if reachable && (keyless || q.ReadAt.IsZero()) {
			if q, err := read(ctx, p.Tenant, p.Queue); err == nil {
				secret[i] = q.EncryptionEnabled
			}
		}
		if secret[i] && keyless {
			failPending(p, errNoKey)
		}
	}
	return secret
}

func (d *drain) pack(ctx context.Context, b *partitionWrite, reread bool) error {
	key := d.Settings.Key(ctx, b.to.Tenant, b.to.Queue, reread)
	if b.secret { // the queue may have been deleted meanwhile, and would be created without the option
		if key = d.Keys.Current(); key == nil {
			return fmt.Errorf("set QUEEN_ENCRYPTION_KEY for the messages of a queue that encrypted: %w", envelope.ErrUnknownKey)
		}
	}
	packed, err := d.Packer.Build(segment.Destination{Tenant: b.to.Tenant, Queue: b.to.Queue, Partition: b.to.Partition, Key: key}, b.frames)
	if err != nil {
		return fmt.Errorf("%w: %w", errPack, err)
	}
	b.segment = store.PushSegment{
		Tenant: b.to.Tenant, Queue: b.to.Queue, Partition: b.to.Partition, Count: packed.Count, Hashes: packed.Hashes, Blob: packed.Blob,
	}
	return nil
}

// keyedName is an empty file in the folder of a broker that has an encryption key, or needs one. During an outage,
// it is the only way for the next broker on that folder to learn that queues may encrypt.
const keyedName = "encrypted"

// LostKey reports whether the folder was last used with an encryption key, and this broker has none.
func (s *Spool) LostKey() bool {
	_, err := os.Stat(filepath.Join(s.cfg.Dir, keyedName))
	return err == nil && s.Keys.Current() == nil
}

// markKeyed creates or removes the file. It only logs a failure, because a broker must start on a full
// disk in order to drain it.
func (s *Spool) markKeyed(ctx context.Context, keyed bool) {
	var err error
	if path := filepath.Join(s.cfg.Dir, keyedName); keyed {
		err = os.WriteFile(path, nil, 0o600)
	} else {
		err = os.Remove(path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Logger.WarnContext(ctx, "spool: cannot record whether the folder is encrypted", logging.Err(err))
	}
}

// windowWait is how long a push that goes to disk waits for the dedup windows of its queues.
const windowWait = 2 * time.Second

// repeat is a message with the transaction id of an earlier one in its request and partition.
type repeat struct{ message, first *produce.Message }

// markRepeats makes duplicates of the repeats in queues with a dedup window, and returns them. If the
// database cannot tell, they stay pending and the drain decides, because a guess could lose messages.
func (s *Spool) markRepeats(ctx context.Context, parts []produce.Part) (marked []repeat) {
	if s.Away() {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.Admission.Admitting(ctx, limits.ClassPush), windowWait)
	defer cancel()
	for i := range parts {
		repeats := repeatsOf(&parts[i])
		if len(repeats) == 0 {
			continue
		}
		if windowed, err := s.Settings.Deduplicates(ctx, parts[i].Tenant, parts[i].Queue); err == nil && windowed {
			marked = append(marked, repeats...)
		}
	}
	for _, r := range marked {
		r.message.Outcome, r.message.Original = produce.Duplicate, r.first.Frame.MessageID
	}
	return marked
}

func repeatsOf(p *produce.Part) (repeats []repeat) {
	if p.GeneratedIDs || len(p.Messages) < 2 {
		return nil
	}
	seen := make(map[string]*produce.Message, len(p.Messages))
	for i := range p.Messages {
		m := &p.Messages[i]
		if first := seen[m.Frame.TransactionID]; first != nil {
			repeats = append(repeats, repeat{m, first})
		} else {
			seen[m.Frame.TransactionID] = m
		}
	}
	return repeats
}

// failRepeats fails the repeats whose first message could not be written.
func failRepeats(repeats []repeat) {
	for _, r := range repeats {
		if r.first.Outcome == produce.Failed {
			r.message.Outcome, r.message.Err = produce.Failed, r.first.Err
		}
	}
}

// dropStored removes the messages that an interrupted push has stored. unknown means that it may also have stored one
// of the others.
func (d *drain) dropStored(ctx context.Context, writes []*partitionWrite) (unknown bool, _ error) {
	revoked := map[int64]bool{}
	for _, b := range writes {
		if b.unsure == nil {
			continue
		}
		for _, fence := range b.unsure {
			if revoked[fence] {
				continue
			}
			if err := d.Finder().Revoke(ctx, fence); err != nil {
				return false, err
			}
			revoked[fence] = true
		}
		outcomes, err := d.find(ctx, b)
		if err != nil {
			return false, err
		}
		b.found = b.drop(func(i int) bool { return outcomes[b.frames[i].MessageID].Fate == produce.WasStored })
		unknown = unknown || slices.Contains(slices.Collect(maps.Values(outcomes)), produce.Found{Fate: produce.Undecided})
	}
	return unknown, nil
}

// find returns the outcomes of the unsure messages of a write.
func (d *drain) find(ctx context.Context, b *partitionWrite) (map[uuid.UUID]produce.Found, error) {
	var unsure []*segment.Frame
	for i := range b.frames {
		if f := &b.frames[i]; b.unsure[f.MessageID] != 0 {
			unsure = append(unsure, f)
		}
	}
	return d.Finder().Find(ctx, b.to, b.since, unsure)
}
