package config

import (
	"context"
	"log/slog"

	env "github.com/queenmq/queen/pkg/config"
	"github.com/queenmq/queen/pkg/logging"
)

// Retired holds the tuning variables whose mechanisms are gone. Any value is accepted.
type Retired struct {
	PushShards    string `envconfig:"QUEEN_V2_FUSION_SHARDS"`
	HotlistShards string `envconfig:"QUEEN_HOTLIST_SHARDS"`
	PopJobs       string `envconfig:"QUEEN_POP_FUSION_MAX_JOBS"`
	AckHold       string `envconfig:"QUEEN_ACK_FUSION_HOLD_MS"`
	Min           string `envconfig:"QUEEN_ADMISSION_MIN"`
	Init          string `envconfig:"QUEEN_ADMISSION_INIT"`
	Tick          string `envconfig:"QUEEN_ADMISSION_TICK_MS"`
	TrainGap      string `envconfig:"QUEEN_ADMISSION_TRAIN_GAP_US"`
	NoSync        string `envconfig:"QUEEN_ADMISSION_NOSYNC_BUDGET"`
	Trace         string `envconfig:"QUEEN_ADMISSION_TRACE"`
}

func (r *Retired) warn(ctx context.Context, log *slog.Logger) {
	for _, v := range env.Values(r) {
		if v.Value.String() != "" {
			log.WarnContext(ctx, "a variable has no effect and can be removed", slog.String(logging.KeyVariable, v.Key))
		}
	}
}
