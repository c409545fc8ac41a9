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

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// GroupStates are the states of a group.
var GroupStates = []string{"halted", "paused", "lagging", "pending", "caught_up"}

// GroupSorts are the orders of the list. The first is the default.
var GroupSorts = []string{"worst", "pending", "name"}

// GroupListStore computes the figures.
type GroupListStore interface {
	GroupSummaries(ctx context.Context, tenant uuid.UUID, queue string) ([]GroupSummary, error)
}

// GroupList filters, sorts and pages the consumer groups of a tenant. It is safe for concurrent use. The stored
// statistics have none per group, so the list of all queues is computed from every cursor of the tenant, and reused.
type GroupList struct {
	store  GroupListStore
	recent *dbcall.Cache[uuid.UUID, []GroupSummary]
}

const (
	groupListReuseMax = 10 * time.Second
	// groupListTenants is the number of tenants whose lists are kept.
	groupListTenants = 64
)

type groupSnapshot = dbcall.Cached[[]GroupSummary]

// NewGroupList returns a GroupList that reads from s.
func NewGroupList(s GroupListStore) *GroupList {
	return &GroupList{s, dbcall.NewCache[uuid.UUID, []GroupSummary](groupListTenants, groupListReuseMax)}
}

// Reset drops the lists that were kept for reuse.
func (l *GroupList) Reset() { l.recent.Reset() }

// GroupQuery selects a page. Empty values do not filter.
type GroupQuery struct {
	Allowed  *entry.QueueList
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
	Groups     []GroupSummary `json:"groups"`
	Total      int            `json:"total"`
	States     map[string]int `json:"states"`
	ComputedAt string         `json:"computedAt"`
	StatsAge   int            `json:"statsAge"`
	Next       string         `json:"next,omitempty"`
}

// Page returns one page of a tenant's groups.
func (l *GroupList) Page(ctx context.Context, tenant uuid.UUID, q GroupQuery) (GroupPage, error) {
	s := l.read(ctx, tenant, q.Queue)
	if s.Err != nil {
		return GroupPage{}, s.Err
	}
	page := GroupPage{
		Groups: []GroupSummary{}, States: map[string]int{},
		ComputedAt: s.Began.UTC().Format("2006-01-02T15:04:05.000Z"), StatsAge: int(time.Since(s.Began).Seconds()),
	}
	for _, state := range GroupStates {
		page.States[state] = 0
	}
	contains := strings.ToLower(q.Contains)
	for _, g := range s.Value {
		if !q.Allowed.Has(g.Queue) || q.Group != "" && g.Name != q.Group || !strings.Contains(strings.ToLower(g.Name), contains) {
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
	slices.SortFunc(page.Groups, func(a, b GroupSummary) int { return keyOf(a, q.Sort).compare(keyOf(b, q.Sort)) })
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
func (l *GroupList) read(ctx context.Context, tenant uuid.UUID, queue string) groupSnapshot {
	s := groupSnapshot{Began: time.Now()}
	read := func() ([]GroupSummary, error) { return l.store.GroupSummaries(ctx, tenant, queue) }
	if queue == "" {
		return l.recent.Get(ctx, tenant, func(last groupSnapshot) bool { return last.Err == nil && s.Began.Sub(last.Began) < last.Reuse }, read)
	}
	s.Value, s.Err = read()
	return s
}

// GroupKey is the place of a group in the list. A page token holds the key of the page's last group.
type GroupKey struct {
	Ranks [2]int64 `json:"r"`
	Name  string   `json:"n"`
	Queue string   `json:"q"`
}

func keyOf(g GroupSummary, sort string) GroupKey {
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
