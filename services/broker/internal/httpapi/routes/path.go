package routes

import (
	"net/url"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// name decodes and checks a name in the path.
func name(c *httpapi.Exchange, param, kind string) (string, error) {
	return decodeName(c.Param(param), kind)
}

func decodeName(raw, kind string) (string, error) {
	decoded, err := unescape(raw, kind)
	if err != nil {
		return "", err
	}
	return decoded, wire.CheckName(kind, decoded)
}

func unescape(raw, kind string) (string, error) {
	decoded, err := url.PathUnescape(raw)
	if err != nil {
		return "", entry.Invalid("bad %s in the path: %v", kind, err)
	}
	if len(decoded) > wire.MaxTextBytes {
		return "", entry.Invalid("bad %s in the path: no text may have more than %d bytes", kind, wire.MaxTextBytes)
	}
	return decoded, nil
}

// groupName returns the group in the path.
func groupName(c *httpapi.Exchange) (string, error) {
	group, err := name(c, "group", wire.KindGroup)
	if err == nil && group == "" {
		err = entry.Invalid("consumerGroup: missing in the path")
	}
	return group, err
}

// groupNames returns the group and the queue in the path.
func groupNames(c *httpapi.Exchange) (group, queue string, err error) {
	if group, err = groupName(c); err != nil {
		return "", "", err
	}
	queue, err = name(c, "queue", wire.KindQueue)
	return group, queue, err
}
