package manifest

import (
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/credential"
)

// webhookStateKeys are the keys of "webhook get" and "webhook set" that set nothing.
var webhookStateKeys = []string{
	"created", "createdAt", "updatedAt", "oldSecretExpiresAt", "state", "broker", "inFlight", "throttled",
	"haltedPartitions", "lastSuccessAt", "lastError", "recentErrors", "urlShortened",
}

// isStoredWebhook recognizes the output of "webhook get".
func isStoredWebhook(fields []field) bool {
	has := func(key string) bool { return slices.ContainsFunc(fields, func(f field) bool { return f.key == key }) }
	return has("url") && has("group") && has("createdAt")
}

// withoutWebhookState also replaces a shortened URL with null, which keeps the stored one.
func withoutWebhookState(fields []field) []field {
	shortened := slices.ContainsFunc(fields, func(f field) bool { return f.key == "urlShortened" && f.value.Value == "true" })
	for i, f := range fields {
		if shortened && f.key == "url" {
			fields[i].value = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
		}
	}
	return slices.DeleteFunc(fields, func(f field) bool { return slices.Contains(webhookStateKeys, f.key) })
}

// webhook reads the members below "config", as in a Queue, or beside it, as in the API.
func (p *parser) webhook(d *Document, fields []field) {
	members := append([]string{"url", "secret", "headers", "filter"}, optionNames(webhookOptions)...)
	known := p.known(fields, "key", append([]string{"kind", "name", "group", "queue", "config"}, members...), func(string) string { return "" })
	if group, ok := known["group"]; ok {
		if name, ok := known["name"]; ok && name.value.Value != group.value.Value {
			p.reject(group.line, "the name in line %d is the webhook's group; keep one of the two", name.line)
		}
		known["name"] = group
	}
	d.Name, d.Queue = p.name(d, known, "name"), p.name(d, known, "queue")
	if slices.Contains([]string{client.QueueModeGroup, client.TimerGroup, client.SendGroup}, d.Name) {
		p.reject(known["name"].line, "%s is reserved; choose another name", d.Name)
	}
	set := p.config(known, members, members...)
	d.Options = p.options(set, webhookOptions)
	d.Webhook = client.WebhookSet{Queue: d.Queue, Group: d.Name, Headers: map[string]string{}}
	if f, ok := set["url"]; !ok {
		p.reject(d.Line, `a Webhook needs "url"`)
	} else if !isNull(f.value) {
		d.Webhook.URL = p.credential(f, checkURL)
	}
	if f, ok := set["secret"]; ok && !isNull(f.value) {
		d.Webhook.Secret = p.credential(f, credential.CheckSecret)
	}
	if f, ok := set["headers"]; ok && !isNull(f.value) {
		p.headers(&d.Webhook, f)
	}
	if f, ok := set["filter"]; ok && !isNull(f.value) {
		d.Webhook.Options.Filter = p.filter(f)
	}
}

// credential returns a value that no error may quote.
func (p *parser) credential(f field, check func(string) error) string {
	value, err := p.readCredential(f.value)
	if err == nil {
		err = check(value)
	}
	if err != nil {
		p.reject(f.line, "%s: %v", f.key, err)
	}
	return value
}

var shellVariable = regexp.MustCompile(`\$\{\w+\}|(^| )\$[A-Z_][A-Z0-9_]*$`)

func (p *parser) readCredential(n *yaml.Node) (string, error) {
	if n.Kind == yaml.ScalarNode {
		// A tag such as !env would otherwise be dropped, and the variable's name be sent as the value.
		if shellVariable.MatchString(n.Value) || !strings.HasPrefix(n.ShortTag(), "!!") {
			return "", errors.New("variables and tags are not expanded; write {env: NAME} or {file: PATH} for the whole value")
		}
		return strings.TrimSpace(n.Value), nil
	}
	if n.Kind == yaml.MappingNode && len(n.Content) == 2 && resolve(n.Content[1]).Value != "" {
		switch name := resolve(n.Content[1]).Value; strings.ToLower(n.Content[0].Value) {
		case "env":
			return credential.FromEnv(name)
		case "file":
			if !filepath.IsAbs(name) {
				name = p.folder + string(filepath.Separator) + name // Join could return "-", which is standard input
			}
			return credential.FromFile(name, nil)
		}
	}
	return "", errors.New("it must be text, {env: NAME} or {file: PATH}")
}

func (p *parser) headers(s *client.WebhookSet, headers field) {
	for _, f := range p.headerFields(headers) {
		name := f.key
		switch err := checkHeaderName(name); {
		case err != nil:
			p.reject(f.line, "headers: %v", err)
		case slices.ContainsFunc(headerNames(*s), credential.SameHeader(name)):
			p.reject(f.line, "the header %s is given twice", name)
		case isNull(f.value):
			s.KeepHeaders = append(s.KeepHeaders, name)
		default:
			s.Headers[name] = p.credential(f, checkHeaderValue)
		}
	}
}

// headerFields reads a list of names, which "webhook get" prints, as headers without values.
func (p *parser) headerFields(headers field) (fields []field) {
	switch headers.value.Kind {
	case yaml.MappingNode:
		return p.fields(headers.value, "headers", "")
	case yaml.SequenceNode:
		for _, name := range headers.value.Content {
			fields = append(fields, field{resolve(name).Value, name.Line, &yaml.Node{}})
		}
	default:
		p.reject(headers.line, "headers: %v", errHeaderForm)
	}
	return fields
}

// filter reads the values as they are written, because headers are text. One value needs no list.
func (p *parser) filter(f field) map[string][]string {
	filter := map[string][]string{}
	for _, header := range p.fields(f.value, "filter", "type: [paid, refunded]") {
		values := []*yaml.Node{header.value}
		if header.value.Kind == yaml.SequenceNode {
			values = header.value.Content
		}
		for _, value := range values {
			if value = resolve(value); value.Kind == yaml.ScalarNode && !isNull(value) {
				filter[header.key] = append(filter[header.key], value.Value)
			}
		}
		if len(values) == 0 || len(filter[header.key]) < len(values) {
			p.reject(header.line, "the filter of %s must have one or more values, as in [paid, refunded]", quote(header.key))
		}
	}
	return filter
}
