package limits

import (
	"cmp"
	"time"
)

// Class is the kind of work for which a slot is taken.
type Class int

// The classes, in the order in which they get a free slot. A round is a transaction that pushes, acks and claims share.
// Otherwise finishing work comes before delivering work, which comes before accepting more. Each feature has a class of
// its own, so that its callers cannot take the slots of ordinary messages. Background is the broker's own polls and loops,
// Configure is reading and changing the options of queues and webhooks, and Maint is other management and the rescans of the hot list.
const (
	ClassRound Class = iota
	ClassAck
	ClassPop
	ClassPush
	ClassTransaction // the first of the features
	ClassStream
	ClassSQS
	ClassDelayed
	ClassWait
	ClassBackground
	ClassConfigure
	ClassMaint
	classes
)

// String returns the name of the class in metrics and logs.
func (c Class) String() string {
	return [classes]string{"round", "ack", "pop", "push", "transaction", "stream", "sqs", "delayed", "wait", "background", "configure", "maint"}[c]
}

// AdmissionConfig says how many write transactions run at once, and how many requests wait.
type AdmissionConfig struct {
	// MaxWaiting limits the requests of a class that wait for a slot or a shared transaction, and
	// those that wait for memory for their bodies.
	MaxWaiting int `envconfig:"QUEEN_ADMISSION_MAX_WAITING" default:"4096" between:"1,1_000_000"`

	// Slots is below the size of the pool, so that the holder of a slot never waits for a connection.
	Slots int
	// MaxWait is the longest time that a request may wait (default MaxWaitDefault).
	MaxWait time.Duration
}

// MaxWaitDefault is the default of AdmissionConfig.MaxWait.
const MaxWaitDefault = 10 * time.Second

const (
	// poolReserve is the number of pooled connections for what must go on while every slot is taken: health checks,
	// metrics, the leases of brokers, the reads of settings and suspensions, and the dedup cache's four readers.
	poolReserve = 8
	// maxSlots applies to a large pool. More concurrent transactions only wait for each other in the database.
	maxSlots = 128
	// A class may hold two thirds of the slots, so that one whose transactions are stuck leaves room for the others.
	// Up to fewSlots, it may hold all.
	fewSlots = 8
)

// SlotsFor returns the number of slots for a pool. The reserve never takes more than half of a small one.
func SlotsFor(poolSize int) int { return min(poolSize-min(poolReserve, poolSize/2), maxSlots) }

// perClass returns the number of slots that one class may hold.
func (c *AdmissionConfig) perClass() int { return max(fewSlots, c.Slots*2/3) }

// share ranks a waiting class once all slots are taken. Pops and acks get more than pushes, so that a backlog shrinks
// under overload. The shares of rounds and features come on top of the others, which sum to 1.
func (c Class) share() float64 {
	return cmp.Or([classes]float64{ClassPush: 0.25, ClassPop: 0.40, ClassAck: 0.30, ClassMaint: 0.05, ClassRound: 0.5}[c], 0.125)
}
