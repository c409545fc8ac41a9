package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"time"
)

// The queues of the shop.
const (
	orders    = "shop.orders"
	payments  = "billing.payments"
	invoices  = "billing.invoices"
	shipments = "warehouse.shipments"
	stock     = "warehouse.stock"
	emails    = "notify.emails"
	reminders = "notify.reminders"
	pageViews = "web.page-views"
	viewTotal = "web.view-totals"
	presence  = "shoppers-online" // ephemeral
)

// Lifetimes in seconds.
const (
	minute = 60
	hour   = 60 * minute
	day    = 24 * hour
)

// seedRounds is the number of rounds that a fill runs. It covers all retries of the problems.
const seedRounds = 8

// seedPause lets the retry delays of those problems pass.
const seedPause = 150 * time.Millisecond

func queueOptions() map[string]object {
	labelled := func(namespace, task string, options object) object {
		all := object{"namespace": namespace, "task": task, "leaseTime": 30, "retryLimit": 3, "retryDelay": 0, "retryBackoff": 1}
		maps.Copy(all, options)
		return all
	}
	return map[string]object{
		orders: labelled("shop", "orders", object{"retentionEnabled": true, "retentionSeconds": 7 * day, "dedupWindowSeconds": day}),
		payments: labelled("billing", "payments", object{
			"onExhausted": "halt", "retryLimit": 3, "retryDelay": 20, "retryBackoff": 2, "maxDeliveries": 5, "dedupWindowSeconds": day,
		}),
		invoices:  labelled("billing", "invoices", object{"retentionEnabled": true, "completedRetentionSeconds": hour}),
		shipments: labelled("warehouse", "shipments", object{"retryLimit": 10, "retryDelay": 30000, "dedupWindowSeconds": day}),
		stock:     labelled("warehouse", "stock", object{"retentionEnabled": true, "retentionSeconds": 2 * minute}),
		emails:    labelled("notify", "emails", object{"retryLimit": 1, "retentionEnabled": true, "completedRetentionSeconds": 10 * minute, "dedupWindowSeconds": day}),
		reminders: labelled("notify", "reminders", object{"maxWaitTimeSeconds": hour}),
		pageViews: labelled("web", "page-views", object{"retentionEnabled": true, "completedRetentionSeconds": minute}),
		viewTotal: labelled("web", "view-totals", object{"retentionEnabled": true, "completedRetentionSeconds": minute}),
	}
}

// shop is the example application.
type shop struct {
	api      *client
	database string             // the URL for queen.send, or empty to do without it
	failures map[string]failure // by transaction id
	queryID  string             // of the stream query
	order    int64              // the number of the last order
	rounds   int
}

func newShop(api *client, database string) *shop {
	// Order numbers start at the time, so that a later run does not repeat them.
	return &shop{api: api, database: database, failures: map[string]failure{}, order: time.Now().UnixMilli() / 10 % 1e8}
}

// seed creates the queues and their first contents.
func (s *shop) seed(ctx context.Context) error {
	for queue, options := range queueOptions() {
		if err := s.api.post(ctx, "/api/v1/configure", object{"queue": queue, "options": options}); err != nil {
			return err
		}
	}
	for _, step := range []func(context.Context) error{s.seedStream, s.seedEphemeral, s.seedKeys, s.seedTimers, s.seedSchedules, s.seedDueDates, s.seedProblems} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	for range seedRounds {
		if err := s.round(ctx); err != nil {
			return err
		}
		time.Sleep(seedPause)
	}
	return s.api.post(ctx, "/api/v1/stats/refresh", nil)
}

func (s *shop) seedStream(ctx context.Context) error {
	var query struct {
		ID string `json:"query_id"`
	}
	err := s.api.call(ctx, http.MethodPost, "/streams/v1/queries",
		object{"name": "views-per-product", "source_queue": pageViews, "sink_queue": viewTotal, "config_hash": "v1"}, &query)
	s.queryID = query.ID
	return err
}

func (s *shop) seedEphemeral(ctx context.Context) error {
	return s.api.post(ctx, "/api/v1/ephemeral/configure",
		object{"queue": presence, "options": object{"maxLength": 200, "policy": "dropOldest", "ttlSeconds": 5 * minute}})
}

func (s *shop) seedKeys(ctx context.Context) error {
	ops := []object{
		{"op": "put", "ns": "settings", "key": "checkout/free-shipping", "forever": true, "value": object{"fromCents": 5000, "countries": []string{"DE", "FR", "IT"}}},
		{"op": "put", "ns": "settings", "key": "checkout/gift-wrap", "forever": true, "value": true},
		{"op": "put", "ns": "settings", "key": "ledger/last-entry", "forever": true, "value": json.Number(ledgerEntry)},
	}
	for i := range 24 {
		ops = append(ops, object{"op": "put", "ns": "carts", "key": customer(2 * i), "ttlSeconds": day, "value": object{"lines": orderLines()}})
	}
	return s.api.post(ctx, "/api/v1/kv", object{"operations": ops})
}

func (s *shop) seedTimers(ctx context.Context) error {
	var ops []object
	for i := range 18 {
		ops = append(ops, timer("review", customer(3*i), time.Duration(i+1)*4*time.Hour))
	}
	return s.api.post(ctx, "/api/v1/timers", object{"operations": ops})
}

func (s *shop) seedSchedules(ctx context.Context) error {
	schedules := map[string]object{
		"abandoned-carts": {"everyMs": 30_000, "payload": object{"reminder": "abandoned-carts"}},
		"daily-report": {
			"cron": "0 7 * * *", "timezone": "Europe/Berlin", "partition": "reports", "headers": object{"source": "finance"},
			"payload": object{"reminder": "daily-report", "fromLedgerEntry": json.Number(ledgerEntry)},
		},
		"winter-sale": {"cron": "0 10 * 12 6", "paused": true, "payload": object{"reminder": "winter-sale"}},
	}
	for i := range 5 {
		who := customer(7 * i)
		schedules["refill/"+who] = object{
			"cron": fmt.Sprintf("30 9 %d * *", 1+5*i), "timezone": "America/New_York", "partition": who,
			"payload": object{"reminder": "refill", "customer": who, "sku": "sku-beans"},
		}
	}
	for key, schedule := range schedules {
		if err := s.api.call(ctx, http.MethodPut, "/api/v1/schedules/"+reminders+"/"+url.PathEscape(key), schedule, nil); err != nil {
			return err
		}
	}
	return nil
}

// timer returns the operation that schedules a reminder for a customer.
func timer(kind, customer string, delay time.Duration) object {
	key := kind + "/" + customer
	return object{
		"op": "schedule", "queue": reminders, "partition": customer, "timerKey": key, "delayMs": delay.Milliseconds(),
		"headers": object{"source": "campaigns"},
		"txn":     fmt.Sprintf("%s-%s-%d", kind, customer, time.Now().Unix()),
		"payload": fmt.Appendf(nil, `{"reminder":%q,"customer":%q}`, kind, customer), // bytes are sent as base64
	}
}
