package manifest

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/queenmq/queen/pkg/client"
)

// rateOptions has each rate before its burst.
var rateOptions = []option{
	{"ratePerSecond", nil, numberBetween(0.00001157, 1_000_000)},
	{"burst", nil, integerUpTo(1, 1_000_000, 0)},
	{"partitionRatePerSecond", nil, numberBetween(0.00001157, 1_000_000)},
	{"partitionBurst", nil, integerUpTo(1, 1_000_000, 0)},
	{"shareRatePerSecond", nil, numberBetween(0.00001157, 1_000_000)},
	{"shareBurst", nil, integerUpTo(1, 1_000_000, 0)},
}

var limitOptions = slices.Concat(rateOptions, []option{
	{"maxRunning", nil, integerUpTo(1, 10_000, 0)},
	{"shareMaxRunning", nil, integerUpTo(1, 10_000, 0)},
})

// limits reads the key "limits" of a group, and fills in the default bursts as the broker does.
func (p *parser) limits(f field) map[string]any {
	set := p.known(p.fields(f.value, "limits", "partitionRatePerSecond: 5"), "limit", optionNames(limitOptions), func(string) string { return "" })
	limits := p.options(set, limitOptions)
	for i := 0; i < len(rateOptions); i += 2 {
		rate, burst := rateOptions[i].name, rateOptions[i+1].name
		_, hasRate := limits[rate]
		if perSecond, ok := limits[rate].(float64); ok && limits[burst] == nil {
			limits[burst] = defaultBurst(perSecond)
		} else if !hasRate && limits[burst] != nil {
			p.reject(set[burst].line, "%s needs %s", burst, rate)
		}
	}
	return limits
}

func defaultBurst(rate float64) float64 { return max(math.Floor(rate), 1) }

// withoutDefaultBursts lets the bursts follow when someone edits the rates in an exported file.
func withoutDefaultBursts(l client.Limits) client.Limits {
	if float64(l.Burst) == defaultBurst(l.RatePerSecond) {
		l.Burst = 0
	}
	if float64(l.PartitionBurst) == defaultBurst(l.PartitionRatePerSecond) {
		l.PartitionBurst = 0
	}
	if float64(l.ShareBurst) == defaultBurst(l.ShareRatePerSecond) {
		l.ShareBurst = 0
	}
	return l
}

func (s *Step) planLimits(ctx context.Context, c *client.Client) error {
	// The queue may come from the same file.
	present, err := c.Limits(ctx, s.Queue, s.Name)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return err
	}
	var before map[string]any
	if err := convert(present.Limits, &before); err != nil {
		return err
	}
	for _, o := range limitOptions {
		if from, to := before[o.name], s.document.Limits[o.name]; from != to {
			s.Changes = append(s.Changes, Change{Option: o.name, From: from, To: to, Reset: to == nil})
		}
	}
	if len(s.Changes) > 0 && s.Result == Unchanged {
		s.Result = Changed
	}
	return nil
}

func (s *Step) applyLimits(ctx context.Context, c *client.Client) error {
	var limits client.Limits
	err := convert(s.document.Limits, &limits)
	switch {
	case err != nil:
	case limits == client.Limits{}:
		_, err = c.DeleteLimits(ctx, s.Queue, s.Name)
	default:
		_, err = c.SetLimits(ctx, s.Queue, s.Name, limits)
	}
	return err
}

// GroupDefinition is the document of a group with limits, as [Parse] reads it.
type GroupDefinition struct {
	Kind   string        `json:"kind"`
	Name   string        `json:"name"`
	Queue  string        `json:"queue"`
	Limits client.Limits `json:"limits"`
}

// DefineLimits returns a document for each group of a queue that has limits.
func DefineLimits(ctx context.Context, c *client.Client, queue string) (definitions []GroupDefinition, _ error) {
	for group, err := range c.Groups(ctx, client.GroupFilter{Queue: queue, Sort: "name"}) {
		if err != nil {
			return nil, err
		}
		if group.Limits != (client.Limits{}) {
			definitions = append(definitions, GroupDefinition{KindGroup, group.Name, queue, withoutDefaultBursts(group.Limits)})
		}
	}
	return definitions, nil
}
