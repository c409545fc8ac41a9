// Package cron reads cron expressions and finds their instants in a time zone.
//
// github.com/robfig/cron parses the fields and matches them against a clock without a zone. This
// package maps that clock to instants, because the library drops a local time that daylight saving
// skips and returns a repeated one twice. It embeds the zone database, which the images lack.
package cron
