package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

// configure handles POST /api/v1/configure.
func (a *API) configure(c echo.Context) error {
	return a.withBody(c, func(body []byte) error {
		req, w, err := wire.ReadConfigure(body)
		if err != nil {
			return err
		}
		a.warn(c, w)
		tenant := a.tenant(c)
		doc, err := a.deps.Store.Configure(c.Request().Context(), tenant, req.Queue, req.Options, req.Merge)
		if err != nil {
			return &callError{"configure", err}
		}
		status := passThroughStatus(doc)
		if status != http.StatusOK {
			return respond(c, status, doc)
		}
		a.deps.QueueChanged(tenant, req.Queue, false)
		if idle := idleOptions(req, doc); len(idle) > 0 {
			doc = extended(doc, struct {
				Warnings []optionWarning `json:"warnings"`
			}{idle})
		}
		return respond(c, status, doc)
	})
}

type optionWarning struct {
	Option  string `json:"option"`
	Message string `json:"message"`
}

// storedOptions are the options of a queue that may be without effect.
type storedOptions struct {
	Priority, RetryDelay, MaxSize, TTL          int
	RetentionSeconds, CompletedRetentionSeconds int
	RetentionEnabled, EncryptionEnabled         bool
	DeadLetterQueue, DLQAfterMaxRetries         bool
}

// Defaults of the options that nothing reads.
const (
	retryDelayDefault = 1000
	ttlDefault        = 3600
)

// idleOptions lists the options of a request that have no effect, given all that the queue has
// after it. A default value is never listed: clients send those without being asked to.
func idleOptions(req wire.ConfigureRequest, doc store.RawJSON) (idle []optionWarning) {
	for _, name := range req.Shadowed {
		idle = append(idle, optionWarning{name, "is ignored at the top level because the request has an options object; move it there"})
	}
	var sent map[string]any
	var stored struct{ Options storedOptions }
	if json.Unmarshal(req.Options, &sent) != nil || json.Unmarshal(doc, &stored) != nil { // both are our own
		return idle
	}
	check := func(name string, noEffect bool, why string) {
		if sent[name] != nil && noEffect {
			idle = append(idle, optionWarning{name, "is stored but has no effect: " + why})
		}
	}
	const (
		retentionOff = "retentionEnabled is false"
		bothFlags    = "messages are dead-lettered unless deadLetterQueue and dlqAfterMaxRetries are both false"
	)
	o := stored.Options
	check("priority", o.Priority != 0, "queues are served without priorities")
	check("retryDelay", o.RetryDelay != retryDelayDefault && o.RetryDelay != 0, "a failed message is delivered again at once")
	check("maxSize", o.MaxSize != 0, "the size of a queue is not limited")
	check("ttl", o.TTL != ttlDefault && o.TTL != 0, "messages expire by maxWaitTimeSeconds, or by retentionSeconds with retentionEnabled")
	check("encryptionEnabled", o.EncryptionEnabled, "this broker does not encrypt, so payloads are stored in the clear")
	check("retentionSeconds", o.RetentionSeconds > 0 && !o.RetentionEnabled, retentionOff)
	check("completedRetentionSeconds", o.CompletedRetentionSeconds > 0 && !o.RetentionEnabled, retentionOff)
	check("retentionEnabled", o.RetentionEnabled && o.RetentionSeconds <= 0 && o.CompletedRetentionSeconds <= 0,
		"retentionSeconds and completedRetentionSeconds are both 0")
	check("deadLetterQueue", !o.DeadLetterQueue && o.DLQAfterMaxRetries, bothFlags)
	check("dlqAfterMaxRetries", o.DeadLetterQueue && !o.DLQAfterMaxRetries, bothFlags)
	return idle
}
