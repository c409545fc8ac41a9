package spool

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/features/spool/disk"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
)

// pruneInterval is the time between two checks of the files that were set aside.
const pruneInterval = time.Second

// erased reports whether a message that was received at a time must be deleted. Records round that time down.
func erased(t TenantState, at time.Time) bool {
	return t.Erased || at.Add(time.Millisecond).Before(t.ErasedBefore)
}

// checkTenants reads the state of the head's tenants, and sets aside the messages that must wait. It reports whether
// the head can be drained. It asks the database, because the broker may have missed an erasure.
func (d *drain) checkTenants(ctx context.Context) (ok bool, err error) {
	tenants := d.head.Tenants()
	if d.tenants, err = d.database().SpoolTenants(ctx, tenants); err != nil {
		return false, err
	}
	if d.head.Aside() {
		if d.tenants[d.head.Tenant].Suspended {
			d.head = nil
			d.Suspensions.Refresh()
		}
		return d.head != nil, nil
	}
	waiting := map[uuid.UUID]bool{}
	for _, tenant := range tenants {
		// The messages of a tenant that was just resumed must not overtake those that were set aside.
		if t := d.tenants[tenant]; !t.Erased && (t.Suspended || d.files.HasAside(tenant)) {
			waiting[tenant] = true
		}
	}
	if len(waiting) > 0 {
		err = d.setAside(ctx, waiting)
	}
	return err == nil, err
}

// setAside moves the remaining messages of some tenants out of the head.
func (d *drain) setAside(ctx context.Context, tenants map[uuid.UUID]bool) error {
	stored, err := d.storedAlready(ctx, tenants)
	if err != nil {
		return err
	}
	records := map[uuid.UUID][]disk.Span{}
	err = d.files.Undrained(d.head, func(at disk.Span, m *disk.Message) {
		if tenant := m.Partition.Tenant; tenants[tenant] && !stored[m.Frame.MessageID] && !erased(d.tenants[tenant], m.At) {
			records[tenant] = append(records[tenant], at)
		}
	})
	if err != nil {
		return err
	}
	for tenant := range tenants {
		if err := d.files.SetAside(d.head, tenant, records[tenant]); err != nil {
			return err
		}
		if n := len(records[tenant]); n > 0 {
			d.Logger.WarnContext(ctx, "spool: messages of a suspended tenant wait in the folder suspended",
				slog.String(logging.KeyTenant, tenant.String()), slog.Int(logging.KeyCount, n))
		}
	}
	return nil
}

// storedAlready returns the ids of the tenants' messages in the head that an interrupted push has stored. After a long
// suspension, retention may have deleted the evidence.
func (d *drain) storedAlready(ctx context.Context, tenants map[uuid.UUID]bool) (map[uuid.UUID]bool, error) {
	writes, stored := map[disk.Partition]*partitionWrite{}, map[uuid.UUID]bool{}
	err := d.files.Undrained(d.head, func(_ disk.Span, m *disk.Message) {
		if m.Fence == 0 || !tenants[m.Partition.Tenant] {
			return
		}
		if writes[m.Partition] == nil {
			writes[m.Partition] = &partitionWrite{to: m.Partition}
		}
		ids := segment.Frame{MessageID: m.Frame.MessageID, TransactionID: m.Frame.TransactionID}
		writes[m.Partition].add(&disk.Message{Frame: ids, At: m.At, Fence: m.Fence})
		stored[ids.MessageID] = true
	})
	if err != nil {
		return nil, err
	}
	if _, err := d.dropStored(ctx, slices.Collect(maps.Values(writes))); err != nil {
		return nil, err
	}
	for _, b := range writes {
		for _, missing := range b.frames {
			delete(stored, missing.MessageID)
		}
	}
	return stored, nil
}

// prune deletes the files of erased tenants, and forgets those that an operator has taken to another cell.
func (d *drain) prune(ctx context.Context) error {
	first := d.files.FirstAside()
	if len(first) == 0 {
		return nil
	}
	limited, cancel := limit(ctx)
	defer cancel()
	if err := d.checkCell(limited); err != nil {
		return err
	}
	tenants, err := d.database().SpoolTenants(limited, slices.Collect(maps.Keys(first)))
	if err != nil {
		return err
	}
	for tenant, f := range first {
		for ; f != nil && (f.Gone() || erased(tenants[tenant], f.Newest())); f = d.files.FirstAside()[tenant] {
			if err := d.discard(ctx, f); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *drain) discard(ctx context.Context, f *disk.File) error {
	gone, messages := f.Gone(), f.Pending()
	if err := d.files.Remove(f, false); err != nil {
		return err
	}
	if f == d.head {
		d.head = nil
	}
	if gone {
		d.Logger.InfoContext(ctx, "spool: a file of a suspended tenant was taken away", slog.String(logging.KeyFile, f.Path))
		return nil
	}
	d.metrics.erased.Add(int64(messages))
	d.Logger.InfoContext(ctx, "spool: a file of an erased tenant was deleted", slog.String(logging.KeyFile, f.Path))
	return nil
}
