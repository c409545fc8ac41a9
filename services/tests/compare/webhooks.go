package main

import (
	"io"

	"github.com/queenmq/queen/services/tests/compare/internal/system"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const tableWebhooks = "webhooks"

// idleGroupsTimeFactor lengthens the rows with idle groups. Each group is rescanned every 30 seconds, so
// the default warm-up must exceed that interval, and the default duration must be a multiple of it.
const idleGroupsTimeFactor = 15

var idleQueries = metric{"queries per second", func(r *workload.Result) float64 { return r.Idle.Queries }}

func webhookRows(divisor int) []row {
	posting := func(feature string, concurrency int) load {
		return vary(spreadOver(consumedLoad, 10_000/divisor), func(l *load) { l.Feature, l.Consumers, l.Concurrency = feature, 1, concurrency })
	}
	idle := load{Partitions: 8, Old: true, Brokers: 1, IdleGroups: 1000}
	return []row{
		newRow("webhook-sdk", "an SDK consumer makes 16 signed requests at once, 10,000 old partitions", posting(system.WebhookSDK, 16)),
		newRow("webhook", "a webhook makes the requests of webhook-sdk", posting(system.Webhook, 16)).against("webhook-sdk"),
		newRow("webhook-hanging", "webhook beside one whose endpoint never responds", posting(system.WebhookHanging, 16)).against("webhook"),
		newRow("webhook-sdk-wide", "webhook-sdk with 200 requests at once", posting(system.WebhookSDK, 200)),
		newRow("webhook-wide", "webhook with 200 requests at once", posting(system.Webhook, 200)).against("webhook-sdk-wide"),
		newRow("pops-idle", "a parked pop for each of 1,000 groups", with(idle, system.ParkedPops, 0)),
		newRow("webhooks-idle", "1,000 webhooks without messages", with(idle, system.IdleWebhooks, 0)).against("pops-idle"),
	}
}

// webhookAim compares a row of the table with its baseline.
func (r *report) webhookAim(row row) outcome {
	a, b, against := r.results(row.name, queen), r.results(row.baseline, queen), " against row "+code(row.baseline)
	switch row.load.Feature {
	case system.IdleWebhooks:
		// Each broker renews its lease once a second.
		added := r.byRound(idleQueries, a, b, func(a, b float64) float64 { return a - b })
		return newOutcome(row.name, "added "+idleQueries.name+against, added, atMost(float64(row.load.Brokers)))
	case system.WebhookHanging:
		return newOutcome(row.name, throughput.name+against, r.ratios(throughput, a, b), atLeast(0.9))
	}
	return newOutcome(row.name, throughput.name+against, r.ratios(throughput, a, b), atLeast(0.7))
}

// printIdle writes the costs of the rows without traffic.
func (r *report) printIdle(w io.Writer) {
	var lines [][]string
	for _, row := range r.options.rows {
		for _, name := range row.systems() {
			if row.load.IdleGroups == 0 || !r.selected(name) {
				continue
			}
			var queries, postgres, brokers []float64
			for _, result := range r.results(row.name, name) {
				c := result.Idle
				queries, postgres, brokers = append(queries, c.Queries), append(postgres, c.Postgres), append(brokers, c.Brokers)
			}
			lines = append(lines, []string{code(row.name) + ": " + row.what, name, spread(queries), spread(postgres), spread(brokers)})
		}
	}
	printTable(w, lines, "Row", "System", "Queries per second", "PostgreSQL, ms per second", "Broker, ms per second")
}
