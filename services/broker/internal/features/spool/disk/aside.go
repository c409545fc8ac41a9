package disk

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/uuid"
)

// asideDir has a subfolder for each tenant whose records were set aside.
const asideDir = "suspended"

func (l *Log) dirOf(tenant uuid.UUID) string {
	return filepath.Join(l.cfg.Dir, asideDir, tenant.String())
}

// Aside reports whether the file has records that were set aside.
func (f *File) Aside() bool { return f.Tenant != uuid.Nil }

// Newest returns the latest time of a record of the file.
func (f *File) Newest() time.Time { return f.newest }

// Tenants returns the tenants that have records in the file, without those that are Copied.
func (f *File) Tenants() []uuid.UUID {
	return slices.DeleteFunc(slices.Collect(maps.Keys(f.counts)), func(t uuid.UUID) bool { return t == uuid.Nil || f.Copied(t) })
}

// Copied reports whether a tenant's records were set aside from this file, so that its drain must skip them.
func (f *File) Copied(tenant uuid.UUID) bool { return f.copied[tenant] }

// loadAside reads the tenants' folders, after the main one. The caller holds l.mu.
func (l *Log) loadAside() error {
	entries, err := os.ReadDir(filepath.Join(l.cfg.Dir, asideDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		tenant, _ := uuid.Parse(entry.Name())
		if tenant == uuid.Nil || !entry.IsDir() {
			continue
		}
		files, err := l.list(filepath.Join(l.cfg.Dir, asideDir, entry.Name()))
		if err != nil {
			return err
		}
		for _, f := range files {
			f.Tenant = tenant
			if f.Damaged, err = f.scan(0, func(r *Record) { f.count(tenant, r.At) }); err != nil {
				return err
			}
			l.addAside(f)
		}
	}
	return nil
}

// addAside adds a file after the others of its tenant. The caller holds l.mu.
func (l *Log) addAside(f *File) {
	if i := slices.IndexFunc(l.files, f.copiedFrom); i >= 0 {
		f.source = l.files[i]
		f.source.copied[f.Tenant] = true
	}
	l.aside[f.Tenant] = append(l.aside[f.Tenant], f)
	l.anyAside.Store(true)
}

// replacesSource reports whether the file from which f was copied is gone. Until then f must not be drained and
// removed, because only its existence tells the next process to skip those records.
func (f *File) replacesSource() bool { return f.source == nil || f.source.removed }

// dropAside forgets a removed file.
func (l *Log) dropAside(f *File) {
	_ = os.Remove(filepath.Dir(f.Path)) // fails unless it is empty
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.aside[f.Tenant] = slices.DeleteFunc(l.aside[f.Tenant], func(other *File) bool { return other == f }); len(l.aside[f.Tenant]) == 0 {
		delete(l.aside, f.Tenant)
	}
	l.anyAside.Store(len(l.aside) > 0)
}

// resumed returns the oldest file of a tenant that is no longer suspended, or nil.
func (l *Log) resumed() *File {
	for tenant, f := range l.FirstAside() {
		if f.replacesSource() && !l.cfg.Suspended(tenant) {
			return f
		}
	}
	return nil
}

// FirstAside returns the oldest file of each tenant whose records were set aside.
func (l *Log) FirstAside() map[uuid.UUID]*File {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := make(map[uuid.UUID]*File, len(l.aside))
	for tenant, files := range l.aside {
		first[tenant] = files[0]
	}
	return first
}

// HasAside reports whether a tenant has records that were set aside.
func (l *Log) HasAside(tenant uuid.UUID) bool {
	if !l.anyAside.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.aside[tenant] != nil
}

// ByTenant counts the messages of each tenant, with uuid.Nil for those that cannot be decoded. The count can be too
// high while a file is being drained.
func (l *Log) ByTenant() map[uuid.UUID]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := map[uuid.UUID]int64{}
	for _, files := range append(slices.Collect(maps.Values(l.aside)), l.files) {
		for _, f := range files {
			for tenant, n := range f.counts {
				if f.pending > 0 && !f.Copied(tenant) {
					counts[tenant] += int64(min(n, f.pending))
				}
			}
		}
	}
	return counts
}
