// Package timerpoll finds the messages of timers soon after they were fired, while no
// sweeper tells this broker of them: the hint pool is off, or no sweeper is in it.
//
// Then a parked pop would hear of a message at the next look that all pops of its
// kind share, which is a second away. The lookout looks more often, but only when it
// is worth it:
//
//	no pop is parked      nothing at all, not even a timer of its own
//	a sweeper is linked   nothing: its hints are quicker than any look
//	otherwise             four times a second: is a timer due until the next time?
//	  if so               a look every 50 ms
//
// What this broker schedules meanwhile is known without asking. A timer counts until
// Stay after its time: it may wait for the sleep of a sweeper, and then for its fire.
//
// Looks take no more than a tenth of the time. Where they are slow they are rarer, and
// where they cannot keep up there are the ordinary ones.
//
// # Measured
//
// On two cores with PostgreSQL beside the broker, 2026-11-30. From the commit of a fire
// to the answer of a parked pop, 360 fires: 29 ms at p50, 57 ms at p99, 65 ms at most,
// whether the pop waits for a queue, a partition or labels, with a hot list or without.
//
// Processor time of one look in the server and in the broker, in ms, by the number of
// groups of queues in which pops are parked:
//
//	                            1            100            1000
//	queue, with a hot list      0.5 + 0.2    0.9 + 0.7      6.8 + 7.6
//	queue, without one                       0.8 + 0.9      5.3 + 6.2
//	partition                   0.6 + 0.2    0.9 + 0.8      5.8 + 6.7
//	labels                      0.1 + 0.1    13 + 9         195 + 83
//
// So a hundred groups can be looked after every 50 ms for as long as need be, and a
// thousand for a few seconds, then several times a second. Labels cost a statement
// each; they are few.
package timerpoll
