// Package timers handles requests that schedule, cancel and read timers. Edge validates operations
// and adds message ids before a connection is taken, also for transactions. Service applies quotas
// and calls the store. Schedules handles schedules, which sweepers fire.
package timers
