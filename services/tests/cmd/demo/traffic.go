package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"time"
)

const customers = 60

// wavePeriod is the period with which the traffic rises and falls.
const wavePeriod = 11 * time.Minute

type product struct {
	sku, name string
	cents     int
}

func products() []product {
	return []product{
		{"sku-kettle", "Gooseneck kettle", 8900}, {"sku-grinder", "Hand grinder", 12900}, {"sku-beans", "Espresso beans, 1 kg", 2450},
		{"sku-filters", "Paper filters", 590}, {"sku-mug", "Stoneware mug", 1800}, {"sku-scale", "Brewing scale", 4900},
	}
}

// random returns a number from 0 to n-1.
func random(n int) int { return rand.IntN(n) } //nolint:gosec // example data

func anyProduct() product { return products()[random(len(products()))] }

func customer(i int) string { return fmt.Sprint("customer-", 1000+i%customers) }

func orderLines() []object {
	lines := make([]object, 1+random(3))
	for i := range lines {
		p := anyProduct()
		lines[i] = object{"sku": p.sku, "name": p.name, "quantity": 1 + random(2), "cents": p.cents}
	}
	return lines
}

func orderPlaced(order int64, customer string) object {
	return object{"type": "order.placed", "order": order, "customer": customer, "currency": "EUR", "lines": orderLines()}
}

// tracedFrom returns the headers of a request to a service, with a new W3C trace context.
func tracedFrom(service string) object {
	return object{"source": service, "traceparent": fmt.Sprintf("00-%016x%016x-%016x-01", random(math.MaxInt), random(math.MaxInt), random(math.MaxInt))}
}

// consumer is a group that reads a queue in every round.
type consumer struct {
	queue, group, query string
}

func consumers() []consumer {
	const everything = "batch=500&partitions=64"
	return []consumer{
		{orders, "fulfilment", everything},
		{orders, "analytics", "batch=2"}, // slower than the orders arrive
		{payments, "ledger", everything},
		{invoices, "accounting", everything},
		{shipments, "dispatch", everything},
		{stock, "storefront", everything + "&conflation=true"},
		{emails, "mailer", everything},
		{reminders, "mailer", everything},
		{viewTotal, "recommender", everything},
	}
}

// round sends the traffic of one interval, and lets every consumer read once.
func (s *shop) round(ctx context.Context) error {
	s.rounds++
	errs := []error{s.produce(ctx), s.sendInvoice(ctx), s.countViews(ctx), s.reportPresence(ctx)}
	for _, c := range consumers() {
		errs = append(errs, s.consume(ctx, c))
	}
	return errors.Join(errs...)
}

func (s *shop) produce(ctx context.Context) error {
	wave := math.Sin(2 * math.Pi * float64(time.Now().UnixNano()) / float64(wavePeriod))
	count := 4 + int(2*wave) + random(2)
	var items []item
	for range count {
		s.order++
		who, p, id := customer(random(customers)), anyProduct(), fmt.Sprint("-", s.order)
		items = append(items,
			item{orders, who, "order" + id, orderPlaced(s.order, who)},
			item{payments, who, "capture" + id, object{"type": "payment.capture", "order": s.order, "cents": p.cents, "currency": "EUR"}},
			item{shipments, who, "label" + id, object{"type": "label.requested", "order": s.order, "carrier": "DHL"}},
			item{emails, who, "receipt" + id, object{"template": "receipt", "to": who + "@example.com", "order": s.order}},
			item{stock, p.sku, "", object{"sku": p.sku, "available": 20 + random(200)}})
		for range 3 {
			p = anyProduct()
			items = append(items, item{pageViews, p.sku, "", object{"path": "/products/" + p.sku, "visitor": who}})
		}
	}
	return errors.Join(s.api.push(ctx, items, tracedFrom("checkout")),
		s.api.post(ctx, "/api/v1/kv", object{"operations": []object{
			{"op": "incr", "ns": "counters", "key": "orders/" + time.Now().Format(time.DateOnly), "delta": count, "ttlSeconds": 7 * day},
		}}),
		s.api.post(ctx, "/api/v1/timers", object{"operations": []object{
			timer("cart", customer(random(customers)), time.Duration(20+random(100))*time.Second),
		}}))
}

// consume pops one batch and acknowledges each partition up to its first failure.
func (s *shop) consume(ctx context.Context, c consumer) error {
	batch, err := s.api.pop(ctx, c.queue, c.group, c.query)
	if err != nil || len(batch) == 0 {
		return err
	}
	var acks []object
	var errs []error
	failed := map[string]bool{}
	for i, m := range batch {
		if failed[m.PartitionID] {
			continue
		}
		ack := object{"partitionId": m.PartitionID, "transactionId": m.TransactionID, "leaseId": m.LeaseID}
		f, fails := s.failures[m.TransactionID]
		if fails {
			failed[m.PartitionID] = true
			ack["status"], ack["error"] = "failed", f.reason
			if f.wait > 0 {
				ack["delayMs"] = f.wait.Milliseconds()
			}
		}
		acks = append(acks, ack)
		// Retention does not delete traces, so only a sample of the payments has one.
		if c.queue == payments && (fails || m.Partition == haltedCustomer || i == 0 && s.rounds%10 == 2) {
			errs = append(errs, s.trace(ctx, c.group, m, f.reason))
		}
	}
	return errors.Join(append(errs, s.api.post(ctx, "/api/v1/ack/batch", object{"consumerGroup": c.group, "acknowledgments": acks}))...)
}

// trace records what a group did with a message. The reason is empty if it succeeded.
func (s *shop) trace(ctx context.Context, group string, m message, reason string) error {
	event, data := "info", object{"text": "booked in the ledger", "tookMs": 8 + random(40)}
	if reason != "" {
		event, data = "error", object{"text": reason}
	}
	return s.api.post(ctx, "/api/v1/traces", object{
		"partitionId": m.PartitionID, "transactionId": m.TransactionID, "consumerGroup": group,
		"eventType": event, "data": data, "traceNames": []string{m.Partition, "ledger"},
	})
}

// countViews runs one cycle of the stream query, which counts the views of each product.
func (s *shop) countViews(ctx context.Context) error {
	const group = "view-counter"
	batch, err := s.api.pop(ctx, pageViews, group, "batch=500")
	if err != nil || len(batch) == 0 {
		return err
	}
	first := batch[0]
	var state struct{ Rows []struct{ Value int } }
	if err := s.api.call(ctx, http.MethodPost, "/streams/v1/state/get", object{"query_id": s.queryID, "partition_id": first.PartitionID}, &state); err != nil {
		return err
	}
	views := len(batch)
	for _, row := range state.Rows {
		views += row.Value
	}
	return s.api.post(ctx, "/streams/v1/cycle", object{
		"query_id": s.queryID, "partition_id": first.PartitionID, "consumer_group": group,
		"state_ops":  []object{{"type": "upsert", "key": "views", "value": views}},
		"push_items": []item{{viewTotal, first.Partition, "", object{"sku": first.Partition, "views": views}}},
		"ack":        object{"leaseId": first.LeaseID, "count": len(batch)},
	})
}

// reportPresence pushes more to the ephemeral queue than it pops, so that the queue drops some.
func (s *shop) reportPresence(ctx context.Context) error {
	messages := make([]object, 4)
	for i := range messages {
		messages[i] = object{"payload": object{"customer": customer(random(customers)), "viewing": anyProduct().sku}}
	}
	return errors.Join(s.api.post(ctx, "/api/v1/ephemeral/push", object{"queue": presence, "messages": messages}),
		s.api.call(ctx, http.MethodGet, "/api/v1/ephemeral/pop?group=live-map&batch=3&autoAck=true&queue="+presence, nil, nil))
}
