package boot

import (
	"log/slog"

	"github.com/queenmq/queen/services/internal/rates"

	"github.com/queenmq/queen/services/internal/logging"
)

// Rates adds the pool's usage to the periodic statistics log line.
func (d *Database) Rates(s *rates.Sample) {
	stat := d.Stat()
	s.State(slog.Int(logging.KeyPoolInUse, stat.InUse), slog.Int(logging.KeyPoolSize, stat.Size), slog.Int(logging.KeyPoolWaiting, stat.Waiting))
}
