package client

import (
	"encoding/json"
	"time"
)

// WebhookOptions are the optional settings of a webhook. A nil field has the broker's default, so
// RetryLimit: new(0) means no retry. Their JSON has the names and units of the API.
type WebhookOptions struct {
	// SubscriptionMode says whether a new webhook gets the messages that its queue already has: "all" or "new".
	// It is required if there are any. An existing group keeps its position.
	SubscriptionMode *string `json:"subscriptionMode,omitempty"`
	// Timeout limits a whole request. The default is 30 seconds, and the maximum 15 minutes.
	Timeout *time.Duration `json:"-"`
	// Concurrency limits the requests under way, from 1 to 1000. The default is 16.
	Concurrency *int `json:"concurrency,omitempty"`
	// RatePerSecond limits the requests begun, including retries. By default there is no limit.
	RatePerSecond *float64 `json:"ratePerSecond,omitempty"`
	// Filter lists the accepted values of message headers. Other messages are completed without a request.
	Filter map[string][]string `json:"filter,omitempty"`
	// The retry options replace those of the queue. Their defaults are 30, 5 seconds, 2 and an hour.
	RetryLimit    *int           `json:"retryLimit,omitempty"`
	RetryDelay    *time.Duration `json:"-"`
	RetryBackoff  *float64       `json:"retryBackoff,omitempty"`
	RetryMaxDelay *time.Duration `json:"-"`
	// OnExhausted is "halt" (the default) or "dlq".
	OnExhausted *string `json:"onExhausted,omitempty"`
}

// webhookFields is WebhookOptions without its methods.
type webhookFields WebhookOptions

// webhookMembers is WebhookOptions as the API has them.
type webhookMembers struct {
	webhookFields
	TimeoutMs       *jsonMillis `json:"timeoutMs,omitempty"`
	RetryDelayMs    *jsonMillis `json:"retryDelay,omitempty"`
	RetryMaxDelayMs *jsonMillis `json:"retryMaxDelay,omitempty"`
}

func (o WebhookOptions) members() webhookMembers {
	return webhookMembers{webhookFields(o), (*jsonMillis)(o.Timeout), (*jsonMillis)(o.RetryDelay), (*jsonMillis)(o.RetryMaxDelay)}
}

// MarshalJSON writes the options that are set. It rounds durations up to milliseconds.
func (o WebhookOptions) MarshalJSON() ([]byte, error) { return json.Marshal(o.members()) }

// UnmarshalJSON sets the options that the object has. A null makes its field nil.
func (o *WebhookOptions) UnmarshalJSON(data []byte) error {
	m := o.members()
	if err := json.Unmarshal(data, &m); err != nil {
		return err
	}
	*o = WebhookOptions(m.webhookFields)
	o.Timeout = (*time.Duration)(m.TimeoutMs)
	o.RetryDelay, o.RetryMaxDelay = (*time.Duration)(m.RetryDelayMs), (*time.Duration)(m.RetryMaxDelayMs)
	return nil
}

// jsonMillis is a duration whose JSON is a number of milliseconds.
type jsonMillis time.Duration

func (d jsonMillis) MarshalJSON() ([]byte, error) {
	return json.Marshal(roundUp(time.Duration(d), time.Millisecond))
}

func (d *jsonMillis) UnmarshalJSON(data []byte) error {
	var count int64
	err := json.Unmarshal(data, &count)
	*d = jsonMillis(time.Duration(count) * time.Millisecond)
	return err
}
