// Package grouplist filters, sorts and pages the consumer groups of a tenant.
//
// The stored statistics have no figures per group, so the list of all queues is computed from every
// cursor of the tenant. A broker reuses that list for a time that grows with its cost: a small
// installation sees nearly live figures, and a large one is not read again for each viewer and page.
package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/queenmq/queen/pkg/store"
)

const (
	// A list is reused for reuseFactor times as long as it took to compute, and at most for reuseMax.
	reuseFactor = 20
	reuseMax    = 10 * time.Second
	// tenantsMax is the number of tenants whose lists are kept.
	tenantsMax = 64
)

// GroupStates are the states of a group.
var GroupStates = []string{"halted", "paused", "lagging", "pending", "caught_up"}

// GroupSorts are the orders of the list. The first is the default.
var GroupSorts = []string{"worst", "pending", "name"}

// GroupListStore computes the figures.
type GroupListStore interface {
	GroupSummaries(ctx context.Context, tenant uuid.UUID, queue string) ([]store.GroupSummary, error)
}

// GroupList serves pages of groups. It is safe for concurrent use.
type GroupList struct {
	store  GroupListStore
	recent *lru.Cache[uuid.UUID, snapshot]
}

// snapshot is never modified, because requests share it.
type snapshot struct {
	groups      []store.GroupSummary
	at, expires time.Time
}

// NewGroupList returns a GroupList that reads from s.
func NewGroupList(s GroupListStore) *GroupList {
	recent, _ := lru.New[uuid.UUID, snapshot](tenantsMax) // it fails only for a size below 1
	return &GroupList{s, recent}
}

// Reset drops the lists that were kept for reuse.
func (l *GroupList) Reset() { l.recent.Purge() }

// GroupQuery selects a page. Empty values do not filter.
type GroupQuery struct {
	Queue    string
	Group    string
	Contains string // text in the group's name, in any letter case
	State    string
	Sort     string
	After    *GroupKey // nil for the first page
	Limit    int
}

// GroupPage is the response to a GroupQuery.
type GroupPage struct {
	Groups     []store.GroupSummary `json:"groups"`
	Total      int                  `json:"total"`
	States     map[string]int       `json:"states"`
	ComputedAt string               `json:"computedAt"`
	StatsAge   int                  `json:"statsAge"`
	Next       string               `json:"next,omitempty"`
}

// Page returns one page of a tenant's groups.
func (l *GroupList) Page(ctx context.Context, tenant uuid.UUID, q GroupQuery) (GroupPage, error) {
	s, err := l.read(ctx, tenant, q.Queue)
	if err != nil {
		return GroupPage{}, err
	}
	page := GroupPage{
		Groups: []store.GroupSummary{}, States: map[string]int{},
		ComputedAt: s.at.UTC().Format("2006-01-02T15:04:05.000Z"), StatsAge: int(time.Since(s.at).Seconds()),
	}
	for _, state := range GroupStates {
		page.States[state] = 0
	}
	contains := strings.ToLower(q.Contains)
	for _, g := range s.groups {
		if q.Group != "" && g.Name != q.Group || !strings.Contains(strings.ToLower(g.Name), contains) {
			continue
		}
		page.States[g.State]++
		if q.State != "" && g.State != q.State {
			continue
		}
		page.Total++
		if q.After == nil || keyOf(g, q.Sort).compare(*q.After) > 0 {
			page.Groups = append(page.Groups, g)
		}
	}
	slices.SortFunc(page.Groups, func(a, b store.GroupSummary) int { return keyOf(a, q.Sort).compare(keyOf(b, q.Sort)) })
	if len(page.Groups) > q.Limit {
		page.Groups = page.Groups[:q.Limit]
		page.Next = keyOf(page.Groups[q.Limit-1], q.Sort).token()
	}
	for i := range page.Groups {
		page.Groups[i].LagRank = 0 // leaves it out of the response
	}
	return page, nil
}

// read returns the groups of one queue, which are always live, or those of all queues.
func (l *GroupList) read(ctx context.Context, tenant uuid.UUID, queue string) (snapshot, error) {
	began := time.Now()
	if s, ok := l.recent.Get(tenant); ok && queue == "" && began.Before(s.expires) {
		return s, nil
	}
	groups, err := l.store.GroupSummaries(ctx, tenant, queue)
	if err != nil {
		return snapshot{}, err
	}
	s := snapshot{groups, began, began.Add(min(reuseFactor*time.Since(began), reuseMax))}
	if queue == "" {
		l.recent.Add(tenant, s)
	}
	return s, nil
}

// GroupKey is the place of a group in the list. A page token holds the key of the page's last group.
type GroupKey struct {
	Ranks [2]int64 `json:"r"`
	Name  string   `json:"n"`
	Queue string   `json:"q"`
}

func keyOf(g store.GroupSummary, sort string) GroupKey {
	k := GroupKey{Name: g.Name, Queue: g.Queue}
	switch sort {
	case "name":
	case "pending":
		k.Ranks[0] = -g.Pending
	default:
		k.Ranks = [2]int64{-min(g.PartitionsHalted, 1), g.LagRank}
	}
	return k
}

func (k GroupKey) compare(other GroupKey) int {
	return cmp.Or(slices.Compare(k.Ranks[:], other.Ranks[:]), cmp.Compare(k.Name, other.Name), cmp.Compare(k.Queue, other.Queue))
}

func (k GroupKey) token() string {
	text, _ := json.Marshal(k) // numbers and strings always encode
	return base64.RawURLEncoding.EncodeToString(text)
}

// ParseGroupToken returns the key in a page token, or nil if the token is invalid.
func ParseGroupToken(token string) *GroupKey {
	var k GroupKey
	text, err := base64.RawURLEncoding.DecodeString(token)
	if err == nil && json.Unmarshal(text, &k) == nil && k.Name != "" {
		return &k
	}
	return nil
}
