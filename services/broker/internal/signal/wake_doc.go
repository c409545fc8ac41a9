// Package wake lets long polls sleep until messages may be available, and wakes no more of them
// than can be served.
//
// A waiter registers before it checks for messages, so that an announcement between its check and
// its sleep is not missed (invariant lost-hints). It is either busy or idle:
//
//	busy --Rest--> idle --Woken--> busy --Begin, check--> ...
//
// A wake goes to the waiter of a class that has been idle longest. If all are busy, the wake is
// kept for the first one that calls Rest, which then checks again. A waiter that closes without
// acting on its wake passes it on.
//
// An idle waiter needs no goroutine, because Woken is a callback.
package signal
