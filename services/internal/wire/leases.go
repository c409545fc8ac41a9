package wire

import (
	"math"

	"github.com/google/uuid"
)

// maxCheckedLeases limits the leases of one check. It has room for the partitions of any pop.
const maxCheckedLeases = MaxPopPartitions

// Lease names a lease on one of its partitions.
type Lease struct {
	ID          string
	PartitionID uuid.UUID
	Group       string
}

// Isolation is a lease whose message runs alone.
type Isolation struct {
	Lease
	Shared   bool // only within its queue
	Stopping bool // its process has begun to stop, which ends the isolation
}

var (
	besideLease    = append([]string{KindTransactionID, "offset"}, poppedMembers...)
	leaseNames     = NewNames(KindLease, KindPartitionID, KindGroup).Ignoring(besideLease...)
	isolationNames = NewNames(KindLease, KindPartitionID, KindGroup, "shared", "stopping").Ignoring(besideLease...)
	shortenedNames = NewNames(KindLease, KindPartitionID, KindGroup, "offset").Ignoring(append([]string{KindTransactionID}, poppedMembers...)...)
	leasesNames    = NewNames("leases")
)

// ReadIsolation reads the body of POST /api/v1/leases/isolate.
func ReadIsolation(body []byte) (Isolation, Warnings, error) {
	f := ReadObject(body, isolationNames)
	isolation := Isolation{leaseOf(f), f.Bool("shared", false), f.Bool("stopping", false)}
	if isolation.Shared && isolation.Stopping {
		f.Reject("stopping", "it ends an isolation, so it excludes shared")
	}
	return isolation, f.Warnings(), f.err
}

// ReadLeases reads the body of POST /api/v1/leases/check.
func ReadLeases(body []byte) ([]Lease, Warnings, error) { return readLeases(body, leaseNames, leaseOf) }

// ShortenedLease is a lease on unordered messages that is to end after the one at Offset.
type ShortenedLease struct {
	Lease
	Offset int64
}

// ReadShortenedLeases reads the body of POST /api/v1/leases/shorten.
func ReadShortenedLeases(body []byte) ([]ShortenedLease, Warnings, error) {
	return readLeases(body, shortenedNames, func(f *Fields) ShortenedLease {
		l := ShortenedLease{leaseOf(f), int64(f.Int("offset", -1, 0, math.MaxInt))}
		if l.Offset < 0 {
			f.Reject("offset", "that of the last message to keep is needed")
		} else if LogOf(l.PartitionID) == l.PartitionID {
			f.Reject(KindPartitionID, `only the lease of messages with "ordered": false can be shortened; hand others back with the status "retry"`)
		}
		return l
	})
}

func readLeases[T any](body []byte, names *Names, read func(*Fields) T) ([]T, Warnings, error) {
	var leases []T
	top := ReadNested(body, leasesNames, func(p *Parser, _ string) (bool, error) {
		var f Fields
		return true, p.Objects(names, &f, func() error {
			if len(leases) == maxCheckedLeases {
				return Invalid("leases: at most %d are allowed", maxCheckedLeases)
			}
			leases = append(leases, read(&f))
			return f.err
		})
	})
	if !top.Has("leases") {
		top.Fail(Invalid("missing field `leases`: an array is needed, which may be empty"))
	}
	return leases, top.Warnings(), top.err
}

func leaseOf(f *Fields) Lease {
	partition, err := uuid.Parse(f.Text(KindPartitionID))
	if err != nil {
		f.Reject(KindPartitionID, "the UUID from the popped message is needed")
	}
	lease := Lease{ID: f.Name(KindLease, KindLease), PartitionID: partition, Group: GroupOrDefault(f.Name(KindGroup, KindGroup))}
	if lease.ID == "" {
		f.Reject(KindLease, "the id from the popped message is needed")
	}
	return lease
}
