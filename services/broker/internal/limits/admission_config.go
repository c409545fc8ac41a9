package limits

import (
	"cmp"
	"fmt"
	"time"
)

// Class is the kind of work for which a slot is taken.
type Class int

// The classes. A transaction request counts as ClassPush, because both hold partition locks. Maint is
// background work, and ClassRound a transaction that pushes, acks and claims share.
const (
	ClassPush Class = iota
	ClassPop
	ClassAck
	ClassMaint
	ClassRound
	classes
)

// String returns the name of the class in metrics and logs.
func (c Class) String() string {
	return [classes]string{"push", "pop", "ack", "maint", "round"}[c]
}

// wakeOrder returns the order in which waiting classes get a free slot. A round serves many requests. Otherwise finishing
// work comes before delivering work, which comes before accepting more.
func wakeOrder() [classes]Class {
	return [classes]Class{ClassRound, ClassAck, ClassPop, ClassPush, ClassMaint}
}

// AdmissionConfig sizes a Admission. Zero values take the defaults.
type AdmissionConfig struct {
	// Slots is the number of slots (default 32). Keep it below the pool size, so that a slot holder
	// never waits for a connection.
	Slots int
	// Shares prioritizes the waiting classes once all slots are taken (default 0.30 for ack, 0.40
	// for pop, 0.25 for push, 0.05 for maint).
	Shares Shares
	// MaxWaiting is the number of requests that may wait per class (default 4096).
	MaxWaiting int
	// MaxWait is the longest time that a request may wait (default 10 s).
	MaxWait time.Duration

	shares   [classes]float64 // Shares, normalized to be positive and to sum to 1, and roundShare
	perClass int              // the slots that one class may hold
}

// Shares are the fractions of the slots that each class gets under contention.
type Shares struct{ Push, Pop, Ack, Maint float64 }

// Defaults of AdmissionConfig.
const (
	SlotsDefault      = 32
	MaxWaitingDefault = 4096
	MaxWaitDefault    = 10 * time.Second
)

const (
	// A class may hold two thirds of the slots, so that one whose transactions are stuck leaves room for the others.
	// Up to fewSlots, it may hold all.
	fewSlots = 8
	// roundShare is the share of rounds. It comes on top of the configured ones.
	roundShare = 0.5
)

// SharesDefault returns the default shares.
func SharesDefault() Shares { return Shares{Push: 0.25, Pop: 0.40, Ack: 0.30, Maint: 0.05} }

// leastShare is the share of a class that was configured with none, so that it is served rarely but
// does not starve.
const leastShare = 0.01

// resolve validates the settings, and fills in the defaults and derived values.
func (c AdmissionConfig) resolve() (AdmissionConfig, error) {
	c.Slots = cmp.Or(c.Slots, SlotsDefault)
	c.Shares = cmp.Or(c.Shares, SharesDefault())
	c.MaxWaiting = cmp.Or(c.MaxWaiting, MaxWaitingDefault)
	c.MaxWait = cmp.Or(c.MaxWait, MaxWaitDefault)
	if c.Slots < 0 || c.MaxWaiting < 0 || c.MaxWait < 0 {
		return c, fmt.Errorf("limits must not be negative: slots %d, waiting %d, max wait %s", c.Slots, c.MaxWaiting, c.MaxWait)
	}
	c.shares, c.perClass = c.Shares.normalize(), max(fewSlots, c.Slots*2/3)
	return c, nil
}

// normalize returns the shares by class.
func (s Shares) normalize() [classes]float64 {
	parts := [classes]float64{ClassPush: s.Push, ClassPop: s.Pop, ClassAck: s.Ack, ClassMaint: s.Maint, ClassRound: roundShare}
	var sum float64
	for c := range ClassRound {
		parts[c] = max(parts[c], leastShare)
		sum += parts[c]
	}
	for c := range ClassRound {
		parts[c] /= sum
	}
	return parts
}
