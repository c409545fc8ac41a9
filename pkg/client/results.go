package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"strconv"
	"time"
)

// Page sizes of the lists. Pages whose elements carry payloads are shorter, to bound memory.
const (
	listPageSize    = 1000
	payloadPageSize = 100
)

// Original is part of the results of administrative calls.
type Original struct {
	// Raw is the result as the broker sent it, including the members that have no field.
	Raw json.RawMessage `json:"-"`
}

// JSON returns Raw.
func (o Original) JSON() json.RawMessage { return o.Raw }

func (o *Original) keep(raw json.RawMessage) { o.Raw = raw }

// decodeResult decodes a result, and stores its JSON in it if it embeds Original.
func decodeResult[T any](raw json.RawMessage) (T, error) {
	var result T
	if err := json.Unmarshal(raw, &result); err != nil {
		return result, fmt.Errorf("decode the response: %w", err)
	}
	if original, ok := any(&result).(interface{ keep(json.RawMessage) }); ok {
		original.keep(raw)
	}
	return result, nil
}

// decodeResults decodes the results of a number of operations.
func decodeResults[T any](elements []json.RawMessage, operations int) ([]T, error) {
	if len(elements) != operations {
		return nil, fmt.Errorf("the response to %d operations has %d results", operations, len(elements))
	}
	return decodeEach[T](elements)
}

func decodeEach[T any](elements []json.RawMessage) ([]T, error) {
	return convertEach("result", elements, decodeResult[T])
}

// callFor sends a request whose response is one result.
func callFor[T any](ctx context.Context, c *Client, r Request) (T, error) {
	var raw json.RawMessage
	if err := c.Do(ctx, r, &raw); err != nil {
		var zero T
		return zero, err
	}
	return decodeResult[T](raw)
}

// listOf yields the elements of the array named member from every page, passing each page's next
// as after. An error ends the sequence.
func listOf[T any](ctx context.Context, c *Client, path string, query url.Values, member string) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		// The copy lets a caller range over the sequence more than once.
		pageQuery := url.Values{}
		maps.Copy(pageQuery, query)
		for {
			elements, next, err := c.listPage(ctx, Request{Path: path, Query: pageQuery}, member)
			if !yieldResults(elements, err, yield) || next == "" {
				return
			}
			pageQuery.Set("after", next)
		}
	}
}

func (c *Client) listPage(ctx context.Context, r Request, member string) (elements []json.RawMessage, next string, err error) {
	var page map[string]json.RawMessage
	if err := c.Do(ctx, r, &page); err != nil {
		return nil, "", err
	}
	err = json.Unmarshal(page[member], &elements)
	for _, name := range []string{"next", "nextAfter"} { // Keys, timers and schedules use the second.
		if err == nil && page[name] != nil {
			err = json.Unmarshal(page[name], &next)
		}
	}
	if err != nil {
		return nil, "", fmt.Errorf("decode %q in the response from %s: %w", member, r.Path, err)
	}
	return elements, next, nil
}

// yieldResults yields the error of a page, or else its elements. It reports whether to continue.
func yieldResults[T any](elements []json.RawMessage, err error, yield func(T, error) bool) bool {
	if err != nil {
		var zero T
		yield(zero, err)
		return false
	}
	for _, raw := range elements {
		if result, err := decodeResult[T](raw); !yield(result, err) || err != nil {
			return false
		}
	}
	return true
}

// queryOf builds a query from pairs of names and values, without those whose value is empty.
func queryOf(pairs ...string) url.Values {
	query := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			query.Set(pairs[i], pairs[i+1])
		}
	}
	return query
}

// pageQueryOf is queryOf with a page size.
func pageQueryOf(size int, pairs ...string) url.Values {
	return queryOf(append(pairs, "limit", strconv.Itoa(size))...)
}

// timeParameter formats a time for the API. The zero time is empty.
func timeParameter(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// Seconds is a duration that the broker reports in whole seconds.
type Seconds int64

// Duration converts the seconds.
func (s Seconds) Duration() time.Duration { return time.Duration(s) * time.Second }
