package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/queenmq/queen/pkg/client"
)

func errorOf[T any](_ T, err error) error { return err }

// encoding/json would send U+FFFD in place of the invalid byte, and so name something else.
func TestTextThatIsNotUTF8IsNotSent(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s was requested", r.URL) }))
	defer server.Close()
	c, err := client.New(client.Config{URLs: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	const bad = "caf\xe9"
	ctx := t.Context()
	for field, err := range map[string]error{
		"option task: the text":             errorOf(c.ConfigureQueue(ctx, "q", client.QueueOptions{Task: new(bad)})),
		`option fairnessWeights: "caf\xe9"`: errorOf(c.ConfigureQueue(ctx, "q", client.QueueOptions{FairnessWeights: &map[string]int{bad: 2}})),
		"tags.team":                         errorOf(c.SetSQSDefinition(ctx, "q", client.SQSDefinition{Tags: map[string]string{"team": bad}})),
		"name":                              errorOf(c.RegisterStreamQuery(ctx, client.StreamQuery{Name: bad, SourceQueue: "q"})),
		"keys[1]":                           errorOf(c.StreamState(ctx, "query", "partition", client.StateFilter{Keys: []string{"\uFFFD", bad}})),
		"partition":                         errorOf(c.Wait(ctx, "q", "g", client.WaitOptions{Partition: bad})),
		"group":                             errorOf(c.Ephemeral("q").Ack(ctx, bad, client.EphemeralAck{ID: "e:1:p:1"})),
		"filter.a[0]":                       errorOf(c.SetWebhook(ctx, client.WebhookSet{Queue: "q", Group: "g", Options: client.WebhookOptions{Filter: map[string][]string{"a": {bad}}}})),
		"kv[0].key":                         errorOf(c.Commit(ctx, client.Transaction{Keys: []client.KeyOp{client.KeyDelete{Namespace: "n", Key: bad}}})),
	} {
		if !errors.Is(err, client.ErrInvalid) || !strings.HasSuffix(": "+err.Error(), ": "+field+" is not valid UTF-8") {
			t.Errorf("%s: got %v", field, err)
		}
	}
}

// An ack that is not sent would leave its message leased.
func TestTheErrorOfAnAckMayHaveAnyBytes(t *testing.T) {
	t.Parallel()
	var sent atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		sent.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	c, err := client.New(client.Config{URLs: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Ack(t.Context(), client.Ack{TransactionID: "t", PartitionID: "p", Status: client.AckFailed, Error: "caf\xe9"})
	if sent.Load() != 1 {
		t.Errorf("the ack was not sent: %v", err)
	}
}
