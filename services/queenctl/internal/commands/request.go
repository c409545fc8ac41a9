package commands

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/queenmq/queen/pkg/client"
)

// call sends a request and returns the response as the broker wrote it, for printing without loss.
func (a *app) call(ctx context.Context, request client.Request) (json.RawMessage, error) {
	var response json.RawMessage
	err := a.client.Do(ctx, request, &response)
	return response, err
}

// get is call for a GET.
func (a *app) get(ctx context.Context, path string, query url.Values) (json.RawMessage, error) {
	return a.call(ctx, client.Request{Method: http.MethodGet, Path: path, Query: query})
}

// queryOf builds a query from names and values in turn. It omits empty values.
func queryOf(pairs ...string) url.Values {
	query := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			query.Set(pairs[i], pairs[i+1])
		}
	}
	return query
}
