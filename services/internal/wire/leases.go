package wire

import "github.com/google/uuid"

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
func ReadLeases(body []byte) ([]Lease, Warnings, error) {
	var leases []Lease
	top := ReadNested(body, leasesNames, func(p *Parser, _ string) (bool, error) {
		var f Fields
		return true, p.Objects(leaseNames, &f, func() error {
			if len(leases) == maxCheckedLeases {
				return Invalid("leases: at most %d are allowed", maxCheckedLeases)
			}
			leases = append(leases, leaseOf(&f))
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
