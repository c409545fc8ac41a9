package harness

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

// AllowReceivers is the setting that lets a broker connect to a Receiver.
const AllowReceivers = "QUEEN_WEBHOOK_ALLOW=127.0.0.1"

// WebhookPath returns the path of a webhook.
func WebhookPath(queue, group string) string {
	return "/api/v1/webhooks/" + url.PathEscape(queue) + "/" + url.PathEscape(group)
}

// PutWebhook creates or replaces a webhook and returns the response body. members is empty, or has
// further members as JSON without the braces.
func (c *Client) PutWebhook(t testing.TB, queue, group, endpoint, members string) map[string]any {
	t.Helper()
	if members != "" {
		members = "," + members
	}
	a := c.Put(t, WebhookPath(queue, group), fmt.Sprintf(`{"url":%q%s}`, endpoint, members))
	require.Equal(t, http.StatusOK, a.Status, a)
	return a.Object(t)
}
