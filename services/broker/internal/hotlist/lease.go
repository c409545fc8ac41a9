package hotlist

import "hash/crc32"

// LeaseTag is a checksum of a lease id. A peer's hint may arrive after the partition was leased again,
// so it names the lease that has ended.
type LeaseTag uint32

const (
	// UnknownLease matches no lease. Brokers of generations 5 and 6 send it.
	UnknownLease LeaseTag = 0
	// CurrentLease matches every lease. It is for an ack that this broker has just committed.
	CurrentLease LeaseTag = 2
)

// TagOf returns the tag of a lease id. All brokers must compute the same one.
func TagOf(lease string) LeaseTag {
	if lease == "" {
		return UnknownLease
	}
	return LeaseTag(crc32.ChecksumIEEE([]byte(lease)) | 1) // odd, unlike the two constants
}

// setLease records the lease of a parked slot, in a link that only ready slots need.
func (x *slot) setLease(lease LeaseTag) { x.prev = int32(lease) }

// leasedUnder reports whether lease is known to be the latest lease of the slot.
func (x *slot) leasedUnder(lease LeaseTag) bool {
	return lease == CurrentLease || lease != UnknownLease && x.state == wheel && x.prev == int32(lease)
}
