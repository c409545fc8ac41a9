// Package reports describes queues, their statistics and the health of the broker. Most of its routes pass on
// the JSON of one procedure.
//
// # Metrics of the installation
//
// Scrape exports installation-wide metrics from a broker: lifetime totals, per-queue rates,
// dead-letter counts and the staging backlog from the database, and the pops waiting on this broker.
//
// One database call with a timeout reads all values, and its result is cached for a few seconds. If
// a recent result exists, a scrape does not wait for a slow call, which with thousands of active
// queues takes as long as the rest of the scrape. While the database is unavailable its metrics are
// omitted and all others are still exported.
//
// The number of series is bounded. The first ScrapeQUEEN_METRICS_MAX_QUEUES queues have their own series, and the
// rest are summed under the name "other". The database selects those queues, so all brokers export
// the same ones.
package reports
