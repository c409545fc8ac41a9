package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// The partitions that have a problem.
const (
	haltedCustomer  = "customer-1042"
	waitingCustomer = "customer-1017"
	pausedCustomer  = "customer-1023"
)

// ledgerEntry is an integer that a float64 cannot hold.
const ledgerEntry = "12345678901234567891"

// failure is how a consumer fails on a message. A replay has a new transaction id, so it succeeds.
type failure struct {
	reason string
	wait   time.Duration // replaces the queue's retry delay
}

// seedProblems pushes the messages that consumers fail on, pauses a partition, and leaves two
// groups behind. The transaction ids are fixed, so a second run pushes only duplicates.
func (s *shop) seedProblems(ctx context.Context) error {
	items := append(s.haltedPayment(), s.undeliverableEmails()...)
	s.failures["label-70311"] = failure{"carrier API: 429 Too Many Requests, retry in 30 minutes", 30 * time.Minute}
	items = append(items,
		item{shipments, waitingCustomer, "label-70311", object{"type": "label.requested", "order": 70311, "carrier": "DHL"}},
		item{shipments, waitingCustomer, "pickup-70311", object{"type": "pickup.requested", "order": 70311, "carrier": "DHL"}},
		item{shipments, pausedCustomer, "label-70388", object{"type": "label.requested", "order": rejectedOrder, "note": "address under review"}},
		item{pageViews, products()[0].sku, "first-view", object{"path": "/"}})
	for i := range 1200 { // the backlog of the group analytics
		id := 60000 + i
		items = append(items, item{orders, customer(i), fmt.Sprint("order-", id), orderPlaced(int64(id), customer(i))})
	}
	if err := s.api.post(ctx, "/api/v1/consumer-groups/dispatch/queues/"+shipments+"/partitions/"+pausedCustomer+"/pause", nil); err != nil {
		return err
	}
	if err := s.api.push(ctx, items, tracedFrom("back-office")); err != nil {
		return err
	}
	// This group reads once and never again, which keeps retention from deleting page views.
	_, err := s.api.pop(ctx, pageViews, "legacy-export", "batch=1&autoAck=true")
	return err
}

func (s *shop) haltedPayment() []item {
	s.failures["refund-70214"] = failure{reason: "refund of 129.00 EUR exceeds the captured amount of 89.00 EUR (order 70214)"}
	payment := func(kind string, order, cents int) item {
		return item{payments, haltedCustomer, fmt.Sprint(kind, "-", order), object{
			"type": "payment." + kind, "order": order, "cents": cents, "currency": "EUR", "ledgerEntry": json.Number(ledgerEntry),
		}}
	}
	return []item{
		payment("authorize", 70214, 8900), payment("capture", 70214, 8900), payment("refund", 70214, 12900),
		payment("authorize", 70502, 2450), payment("capture", 70502, 2450),
	}
}

func (s *shop) undeliverableEmails() []item {
	var items []item
	for i := range 23 {
		id, to := fmt.Sprint("receipt-", 70100+i), customer(2*i)
		reason := fmt.Sprintf("smtp: connection timed out after %d ms", 30000+7*i)
		switch {
		case i%8 == 7:
			reason = `template "receipt": missing variable <customer.firstName>`
		case i%3 == 0:
			reason = "smtp: 552 mailbox full"
		}
		s.failures[id] = failure{reason: reason}
		items = append(items, item{emails, to, id, object{"template": "receipt", "to": to + "@example.com", "order": 70100 + i}})
	}
	return items
}
