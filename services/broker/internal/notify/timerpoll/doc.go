// Package timerpoll finds the messages of fired timers quickly when no sweeper sends hints to this
// broker, because the mesh is off or contains no sweeper.
//
// Without it, a parked pop would see such a message only at the next regular poll, up to a second
// later. The poller polls more often, but only when a timer is due:
//
//	no pop is parked       it sleeps
//	a sweeper is linked    it does not poll, because hints are faster
//	otherwise              it probes four times a second for a timer that is due soon
//	a timer is due soon    it polls for messages every 50 ms
//
// Timers that this broker schedules are known without a probe. Polling continues for a short time
// after a timer is due, because a sweeper first has to wake up and fire it.
//
// The cost of a poll grows with the number of groups that have parked pops, and each distinct
// discovery pop needs its own statement. Polls are therefore limited to a tenth of the time. Slow
// polls run less often, and the regular poll remains as the fallback.
package timerpoll
