package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// carrier is the webhook of the shipments. Its endpoint rejects the label of one order.
const (
	carrier       = "carrier"
	rejectedOrder = 70388
)

// startCarrier runs the endpoint until stop is called, and points the webhook at it. A broker that may not connect
// there gets no webhook, which is reported as a note.
func (s *shop) startCarrier(ctx context.Context, notes io.Writer) (stop func(), err error) {
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start the endpoint of the webhook: %w", err)
	}
	server := &http.Server{Handler: http.HandlerFunc(serveCarrier), ReadHeaderTimeout: callTimeout}
	go func() { _ = server.Serve(ln) }()
	err = s.api.call(ctx, http.MethodPut, "/api/v1/webhooks/"+shipments+"/"+carrier, object{
		"url": "http://" + ln.Addr().String() + "/labels", "subscriptionMode": "all",
		"filter": object{"source": "back-office"}, "retryLimit": 1000, "retryMaxDelay": time.Minute.Milliseconds(),
	}, nil)
	if err != nil {
		fmt.Fprintf(notes, "  The demo has no webhook: %v\n", err)
	}
	return func() { _ = server.Close() }, nil
}

func serveCarrier(w http.ResponseWriter, r *http.Request) {
	var shipment struct{ Order int }
	if err := json.NewDecoder(r.Body).Decode(&shipment); err != nil || shipment.Order == rejectedOrder {
		http.Error(w, `{"error":"invalid_address","detail":"The postal code 1O115 does not exist."}`, http.StatusUnprocessableEntity)
	}
}
