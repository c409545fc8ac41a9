// Package schedules validates, stores and reads schedules, which sweepers fire. The switch, the quota,
// the rate limit and the payload limit of timers apply to them.
package timers
