package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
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
	for name, err := range map[string]error{
		"a label":            errorOf(c.ConfigureQueue(ctx, "q", client.QueueOptions{Task: new(bad)})),
		"a share":            errorOf(c.ConfigureQueue(ctx, "q", client.QueueOptions{FairnessWeights: &map[string]int{bad: 2}})),
		"a tag":              errorOf(c.SetSQSDefinition(ctx, "q", client.SQSDefinition{Tags: map[string]string{"team": bad}})),
		"a query":            errorOf(c.RegisterStreamQuery(ctx, client.StreamQuery{Name: bad, SourceQueue: "q"})),
		"a key of a state":   errorOf(c.StreamState(ctx, "query", "partition", client.StateFilter{Keys: []string{bad}})),
		"a wait's partition": errorOf(c.Wait(ctx, "q", "g", client.WaitOptions{Partition: bad})),
		"an ephemeral group": errorOf(c.Ephemeral("q").Ack(ctx, bad, client.EphemeralAck{ID: "e:1:p:1"})),
	} {
		if !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), `"caf\xe9" is not valid UTF-8`) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
