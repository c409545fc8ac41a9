package manifest

import (
	"context"

	"github.com/queenmq/queen/pkg/client"
)

// Definition is the document of a queue, as [Parse] reads it.
type Definition struct {
	Kind      string                `json:"kind"`
	Name      string                `json:"name"`
	Namespace string                `json:"namespace"`
	Task      string                `json:"task"`
	Config    map[string]any        `json:"config,omitempty"`
	SQS       *client.SQSDefinition `json:"sqs,omitempty"`
}

// Define returns the document that gives a queue its present options and, if it is an SQS queue, its attributes
// and tags. It names every option, because an omitted one would take the default of the tenant that applies it.
func Define(ctx context.Context, c *client.Client, queue client.Queue) (Definition, error) {
	config, err := allOptions(queue.Options)
	if err != nil {
		return Definition{}, err
	}
	delete(config, "namespace")
	delete(config, "task")
	d := Definition{Kind: KindQueue, Name: queue.Name, Namespace: queue.Namespace, Task: queue.Task, Config: config}
	if queue.SQS == nil {
		return d, nil
	}
	sqs, err := c.SQSDefinition(ctx, queue.Name)
	if err == nil {
		d.SQS = defineSQS(queue.Name, config, sqs)
	}
	return d, err
}

// WebhookDefinition is the document of a webhook, as [Parse] reads it.
type WebhookDefinition struct {
	Kind    string         `json:"kind"`
	Name    string         `json:"name"`
	Queue   string         `json:"queue"`
	URL     *string        `json:"url"`
	Headers map[string]any `json:"headers,omitempty"`
	Config  map[string]any `json:"config,omitempty"`
}

// DefineWebhook returns the document that leaves a webhook as it is. It omits the defaults. Without
// withURL, it also omits a URL that could hold a credential.
func DefineWebhook(w client.Webhook, withURL bool) (WebhookDefinition, error) {
	d := WebhookDefinition{Kind: KindWebhook, Name: w.Group, Queue: w.Queue, Headers: map[string]any{}}
	if _, rest := splitURL(w.URL); withURL || rest == "" || rest == "/" {
		d.URL = &w.URL
	}
	for _, name := range w.HeaderNames {
		d.Headers[name] = nil
	}
	err := convert(w.Options, &d.Config)
	for _, o := range webhookOptions {
		if d.Config[o.name] == o.fallback {
			delete(d.Config, o.name)
		}
	}
	return d, err
}
