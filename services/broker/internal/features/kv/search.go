package kv

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

// The limits of one call that searches keys. The bytes are those of the listed rows.
const (
	searchKeys  = 20_000
	searchBytes = 2 << 20
	searchTime  = time.Second
)

// keyPage is the result of Store.KVList.
type keyPage[Row any] struct {
	Rows      []Row   `json:"rows"`
	Truncated bool    `json:"truncated"`
	NextAfter *string `json:"nextAfter"`
	Bytes     int64   `json:"bytes"`
}

type keyName struct {
	Key string `json:"key"`
}

// search lists the keys that contain p.Contains. It reads names first, and values only for the matches.
func (s *Service) search(ctx context.Context, tenant uuid.UUID, p Page) (json.RawMessage, error) {
	matches, deadline := entry.NameContains(p.Contains), time.Now().Add(searchTime)
	out := keyPage[json.RawMessage]{Rows: []json.RawMessage{}}
	names := p
	names.KeysOnly, names.Limit = true, pageMax
	for searched := 0; ; {
		page, err := listKeys[keyName](ctx, s, tenant, names)
		if err != nil {
			return nil, err
		}
		for _, row := range page.Rows {
			full := len(out.Rows) >= cmp.Or(p.Limit, pageDefault) || out.Bytes >= searchBytes
			if full || searched == searchKeys || searched > 0 && time.Now().After(deadline) {
				out.Truncated, out.NextAfter = true, &names.After
				return encodeKeys(out)
			}
			if matches(row.Key) {
				if err := s.addKey(ctx, tenant, p, row.Key, &out); err != nil {
					return nil, err
				}
			}
			names.After = row.Key
			searched++
		}
		if !page.Truncated {
			return encodeKeys(out)
		}
	}
}

// addKey adds the row of a key to out, unless the key has been deleted meanwhile.
func (s *Service) addKey(ctx context.Context, tenant uuid.UUID, p Page, key string, out *keyPage[json.RawMessage]) error {
	p.Prefix, p.After, p.Limit = key, "", 1
	page, err := listKeys[json.RawMessage](ctx, s, tenant, p)
	if err != nil || len(page.Rows) == 0 {
		return err
	}
	var first keyName
	if err := json.Unmarshal(page.Rows[0], &first); err != nil {
		return fmt.Errorf("read a key: %w", err)
	}
	if first.Key == key {
		out.Rows, out.Bytes = append(out.Rows, page.Rows[0]), out.Bytes+page.Bytes
	}
	return nil
}

func listKeys[Row any](ctx context.Context, s *Service, tenant uuid.UUID, p Page) (page keyPage[Row], err error) {
	doc, err := s.store.KVList(ctx, tenant, p)
	if err != nil {
		return page, err
	}
	if err := json.Unmarshal(doc, &page); err != nil {
		return page, fmt.Errorf("read a page of keys: %w", err)
	}
	return page, nil
}

// encodeKeys does not escape HTML, which could make the values six times as large.
func encodeKeys(page keyPage[json.RawMessage]) (json.RawMessage, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(page)
	return b.Bytes(), err
}
