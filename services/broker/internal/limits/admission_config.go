package limits

import (
	"cmp"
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

// AdmissionConfig says how many write transactions run at once, and which class goes first.
type AdmissionConfig struct {
	// Max limits the slots, which otherwise follow from the pool. 0 means 128.
	Max int `envconfig:"QUEEN_ADMISSION_MAX" default:"0" between:"0,10000"`
	// The shares rank the waiting classes once all slots are taken.
	ShareAck   float64 `envconfig:"QUEEN_ADMISSION_SHARE_ACK" default:"0.30" between:"0,1"`
	SharePop   float64 `envconfig:"QUEEN_ADMISSION_SHARE_POP" default:"0.40" between:"0,1"`
	SharePush  float64 `envconfig:"QUEEN_ADMISSION_SHARE_PUSH" default:"0.25" between:"0,1"`
	ShareMaint float64 `envconfig:"QUEEN_ADMISSION_SHARE_MAINT" default:"0.05" between:"0,1"`
	// MaxWaiting limits the requests of a class that wait for a slot or a shared transaction, and
	// those that wait for memory for their bodies.
	MaxWaiting int `envconfig:"QUEEN_ADMISSION_MAX_WAITING" default:"4096" between:"1,1_000_000"`
	// BusyRequests is the number of concurrent pushes from which rounds wait for more and claims are
	// throttled. With 0 they always are.
	BusyRequests int `envconfig:"QUEEN_ADMISSION_BUSY_REQUESTS" default:"12" between:"0,10000"`

	// Slots is below the size of the pool, so that the holder of a slot never waits for a connection.
	Slots int
	// MaxWait is the longest time that a request may wait (default MaxWaitDefault).
	MaxWait time.Duration

	shares   [classes]float64 // normalized to be positive and to sum to 1, and roundShare
	perClass int              // the slots that one class may hold
}

// MaxWaitDefault is the default of AdmissionConfig.MaxWait.
const MaxWaitDefault = 10 * time.Second

// resolve fills in the derived values.
func (c AdmissionConfig) resolve() AdmissionConfig {
	c.MaxWait, c.perClass = cmp.Or(c.MaxWait, MaxWaitDefault), max(fewSlots, c.Slots*2/3)
	c.shares = [classes]float64{ClassPush: c.SharePush, ClassPop: c.SharePop, ClassAck: c.ShareAck, ClassMaint: c.ShareMaint, ClassRound: roundShare}
	var sum float64
	for class := range ClassRound {
		c.shares[class] = max(c.shares[class], leastShare)
		sum += c.shares[class]
	}
	for class := range ClassRound {
		c.shares[class] /= sum
	}
	return c
}

const (
	// A class may hold two thirds of the slots, so that one whose transactions are stuck leaves room for the others.
	// Up to fewSlots, it may hold all.
	fewSlots = 8
	// roundShare is the share of rounds. It comes on top of the configured ones.
	roundShare = 0.5
)

// leastShare is the share of a class that was configured with none, so that it is served rarely but
// does not starve.
const leastShare = 0.01
