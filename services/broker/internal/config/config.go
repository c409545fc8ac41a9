package config

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/collector"
	env "github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/crosssite"
	"github.com/queenmq/queen/services/internal/encryption"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/opsserver"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// Config is the configuration of a broker. Each field is logged as one block at startup.
type Config struct {
	Server     Server
	Ops        opsserver.Config
	Postgres   pgdb.Config
	Engine     Engine
	Hotlist    Hotlist
	Admission  limits.AdmissionConfig
	Flow       Flow
	KV         KV
	Timers     Timers
	Spool      Spool
	Ephemeral  Ephemeral
	Webhooks   Webhooks
	SQS        SQS
	Sink       Sink
	Browse     Browse
	Metrics    collector.Config
	Mesh       hints.Config
	Security   auth.Config
	TLS        TLS
	Encryption encryption.Config
	Logging    logging.Config
	Rates      rates.Config
	Telemetry  telemetry.Settings
}

// Server configures the process and its client listener.
type Server struct {
	Port int `envconfig:"PORT" default:"6632" between:"1,65535"`
	// BindAddr is a host or an IP address, without a port. Resolve chooses the default.
	BindAddr string `envconfig:"QUEEN_BIND_ADDR"`
	Sites    crosssite.Config
	// ServerID names this instance in logs and statistics. It defaults to HOSTNAME, then to a
	// random name.
	ServerID string `envconfig:"QUEEN_SERVER_ID" alias:"HOSTNAME"`
	// MaxBodyBytes limits one request body, and MaxInflightBytes the bodies of all running
	// requests.
	MaxBodyBytes     int64 `envconfig:"QUEEN_MAX_BODY_BYTES" default:"67108864" between:"1,1_099_511_627_776"`
	MaxInflightBytes int64 `envconfig:"QUEEN_MAX_INFLIGHT_BYTES" default:"268435456" between:"1,1_099_511_627_776"`
	// PropagateTrace copies the trace context of a push or a transaction into the headers of its
	// messages.
	PropagateTrace bool `envconfig:"QUEEN_PROPAGATE_TRACE" default:"false"`
	// Dashboard serves the web dashboard at / of the API's port.
	Dashboard bool `envconfig:"QUEEN_DASHBOARD" default:"true"`
	// ApplySchema brings the database to this binary's schema at start.
	ApplySchema bool `envconfig:"QUEEN_APPLY_SCHEMA" default:"true"`
	// RuntimeRole lists the roles that run services without owning the schema. The process that
	// applies the schema grants them their privileges.
	RuntimeRole string        `envconfig:"QUEEN_RUNTIME_ROLE"`
	BootDBWait  time.Duration `envconfig:"QUEEN_BOOT_DB_WAIT_MS" default:"60000" between:"0,86_400_000"`
	// PreflightConfirm lists the upgrade steps that the operator has taken or does not need.
	PreflightConfirm string `envconfig:"QUEEN_PREFLIGHT_CONFIRM"`
	// ShutdownDelay is how long a stopping broker keeps serving while it reports unready, so that
	// load balancers can notice. None takes as long as the upper bound.
	ShutdownDelay time.Duration `envconfig:"QUEEN_SHUTDOWN_DELAY_MS" default:"0" between:"0,300_000"`
	// ShutdownTimeout bounds a stop, from the end of that delay to the end of the process.
	ShutdownTimeout time.Duration `envconfig:"QUEEN_SHUTDOWN_TIMEOUT_MS" default:"25000" between:"1,86_400_000"`
}

// Engine configures how messages are stored.
type Engine struct {
	PushDeadline time.Duration `envconfig:"QUEEN_PUSH_DEADLINE_MS" default:"10000" between:"1,86_400_000"` // a push keeps trying for this long
	ZstdLevel    int           `envconfig:"QUEEN_V2_ZSTD_LEVEL" default:"3" between:"1,22"`
	// Rounds limits the rounds that run at once. 0 means the number of processors.
	Rounds int `envconfig:"QUEEN_V2_FUSION_MAX_INFLIGHT" default:"0" between:"0,1024"`
	// DedupCacheMB bounds the cache of dedup windows, and AckRegistryMB that of delivered batches, in MiB.
	DedupCacheMB  int `envconfig:"QUEEN_DEDUP_CACHE_MB" default:"512" between:"1,1_048_576"`
	AckRegistryMB int `envconfig:"QUEEN_ACK_REGISTRY_MB" default:"64" between:"1,1_048_576"`
	// CacheRefresh limits the age of cached queue options. An announced change applies at once.
	CacheRefresh time.Duration `envconfig:"QUEEN_CACHE_REFRESH_INTERVAL_MS" default:"30000" between:"1000,86_400_000" ceiling:"30000"`
	// Forwarding sends small pushes, claims and acks to the preferred broker of their queue.
	Forwarding bool `envconfig:"QUEEN_FORWARDING" default:"true"`
	// QueueDefaults is a JSON object of options, for the new queues of all tenants. If it is empty, the stored ones stay.
	QueueDefaults string `envconfig:"QUEEN_QUEUE_DEFAULTS"`
}

// Defaults returns the options of QueueDefaults, or nil if it is not set.
func (e Engine) Defaults() (json.RawMessage, error) {
	text := strings.TrimSpace(e.QueueDefaults)
	if text == "" {
		return nil, nil
	}
	options, _, err := queues.ReadDefaults([]byte(text))
	if err != nil {
		return nil, fmt.Errorf(`QUEEN_QUEUE_DEFAULTS: a JSON object of queue options is needed, such as {"retryDelay":2000}: %s`,
			err.Error())
	}
	return options, nil
}

// Validate checks QueueDefaults.
func (e Engine) Validate() error {
	_, err := e.Defaults()
	return err
}

// CheckDefaultsKey rejects defaults that encrypt without a key. It is no part of Validate, because a migration needs no key.
func (c *Config) CheckDefaultsKey() error {
	var defaults struct{ EncryptionEnabled bool }
	options, _ := c.Engine.Defaults()      // Validate reports the error
	_ = json.Unmarshal(options, &defaults) // fails only if there are none
	if defaults.EncryptionEnabled && c.Encryption.Key.Reveal() == "" {
		return errors.New("QUEEN_QUEUE_DEFAULTS has encryptionEnabled, so either set QUEEN_ENCRYPTION_KEY to the result of `openssl rand -hex 32`, " +
			"or set the option to false")
	}
	return nil
}

// Forwards reports whether the broker forwards calls and serves those of its peers. A forwarded call names
// its tenant and carries no token, so only the secret of the mesh keeps others from making one.
func (c *Config) Forwards() bool { return c.Engine.Forwarding && c.Mesh.On() }

// Flow configures how consumers wait.
type Flow struct {
	// DefaultTimeout applies to a waiting pop that names no timeout.
	DefaultTimeout time.Duration `envconfig:"DEFAULT_TIMEOUT" alias:"POP_DEFAULT_TIMEOUT_MS" default:"30000" between:"1,86_400_000"`
	// The re-checks of a waiting pop begin InitialInterval apart, and back off to MaxInterval.
	InitialInterval time.Duration `envconfig:"POP_WAIT_INITIAL_INTERVAL_MS" default:"100" between:"1,86_400_000"`
	MaxInterval     time.Duration `envconfig:"POP_WAIT_MAX_INTERVAL_MS" default:"1000" between:"1,86_400_000"`
	// SubscriptionMode is where a group starts if its first pop does not say.
	SubscriptionMode string `envconfig:"DEFAULT_SUBSCRIPTION_MODE" default:"all" allowed:"all,new"`
	// MaxParked limits the parked pops. Further ones get status 429. The upper bound is roughly what
	// the ports of one address and the memory allow.
	MaxParked int `envconfig:"QUEEN_MAX_PARKED_POPS" default:"20000" between:"1,1_000_000"`
	// SegmentCacheMB is the memory in MiB for partly delivered segments. 0 switches the cache off.
	SegmentCacheMB int `envconfig:"QUEEN_SEGMENT_CACHE_MB" default:"32" between:"0,1_048_576"`
}

// Sink configures the routes for storage sinks.
type Sink struct {
	// SafeFloor is how old a partition's change must be to count as settled, when the broker's role
	// cannot see the transaction start times of other sessions.
	SafeFloor time.Duration `envconfig:"QUEEN_FETCH_SAFE_FLOOR_MS" default:"30000" between:"1,86_400_000"`
}

// Browse configures the message listings.
type Browse struct {
	// PreviewBytes is the longest payload that a listing shows in full. Longer ones are truncated.
	// The upper bound keeps the largest page small enough for memory.
	PreviewBytes int `envconfig:"QUEEN_BROWSE_PREVIEW_BYTES" default:"32768" between:"1,1_048_576"`
}

// Load reads the environment. The error names every problem.
func Load() (*Config, error) {
	c := &Config{}
	if err := env.Load(c); err != nil {
		return nil, err
	}
	if c.Server.ServerID == "" {
		c.Server.ServerID = "queen-" + uuid.NewString()[:8]
	}
	c.Postgres.ApplicationName = "queen-broker"
	c.Admission.Slots = limits.SlotsFor(c.Postgres.PoolSize)
	c.KV.Horizon = c.Timers.Horizon()
	return c, nil
}

// RuntimeRoles are the names in RuntimeRole.
func (s Server) RuntimeRoles() []string { return splitNames(s.RuntimeRole) }

// The names in PreflightConfirm.
const (
	ConfirmLoopback    = "loopback"
	ConfirmQueuesClaim = "queues-claim"
	ConfirmAudience    = "audience"
	ConfirmSend        = "send"
)

// Confirmed returns the names in PreflightConfirm.
func (s Server) Confirmed() []string { return splitNames(s.PreflightConfirm) }

func splitNames(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// Addr is the address of the client listener.
func (s Server) Addr() string { return net.JoinHostPort(s.BindAddr, strconv.Itoa(s.Port)) }

// Validate checks what the tags cannot express.
func (s Server) Validate() error {
	var problems []error
	if s.MaxInflightBytes < s.MaxBodyBytes {
		problems = append(problems, &env.ValueError{
			Name: "QUEEN_MAX_INFLIGHT_BYTES", Value: strconv.FormatInt(s.MaxInflightBytes, 10),
			Allowed: fmt.Sprintf("at least QUEEN_MAX_BODY_BYTES (%d), so that the largest body fits,", s.MaxBodyBytes),
		})
	}
	steps := []string{ConfirmLoopback, ConfirmQueuesClaim, ConfirmAudience, ConfirmSend}
	for _, name := range s.Confirmed() {
		if !slices.Contains(steps, name) {
			problems = append(problems, &env.ValueError{Name: "QUEEN_PREFLIGHT_CONFIRM", Value: name, Allowed: "a list of " + strings.Join(steps, ", ")})
		}
	}
	return errors.Join(append(problems, env.CheckBindAddr(s.BindAddr))...)
}

// Show logs the resolved values, one block per subsystem, and warns about likely mistakes.
func (c *Config) Show(ctx context.Context, log *slog.Logger) {
	env.Show(ctx, log, "server", &c.Server)
	env.Show(ctx, log, "operations", &c.Ops)
	env.Show(ctx, log, "postgres", &c.Postgres, c.Postgres.TrustAttrs()...)
	env.Show(ctx, log, "engine", &c.Engine, slog.Int(logging.KeySlots, c.Admission.Slots))
	env.Show(ctx, log, "hotlist", &c.Hotlist)
	env.Show(ctx, log, "admission", &c.Admission)
	env.Show(ctx, log, "flow", &c.Flow)
	env.Show(ctx, log, "kv", &c.KV, slog.Int(logging.KeyConnections, c.KVPoolSize()))
	env.Show(ctx, log, "timers", &c.Timers)
	env.Show(ctx, log, "file_buffer", &c.Spool)
	env.Show(ctx, log, "ephemeral", &c.Ephemeral)
	env.Show(ctx, log, "webhooks", &c.Webhooks)
	env.Show(ctx, log, "sqs", &c.SQS)
	env.Show(ctx, log, "sink", &c.Sink)
	env.Show(ctx, log, "browse", &c.Browse)
	env.Show(ctx, log, "metrics", &c.Metrics)
	env.Show(ctx, log, "mesh", &c.Mesh, slog.Bool(logging.KeyOn, c.Mesh.On()))
	env.Show(ctx, log, "security", &c.Security)
	env.Show(ctx, log, "tls", &c.TLS)
	env.Show(ctx, log, "encryption", &c.Encryption)
	env.Show(ctx, log, "logging", &c.Logging)
	env.Show(ctx, log, "rates", &c.Rates)
	env.Show(ctx, log, "telemetry", &c.Telemetry)
	c.Postgres.WarnTrust(ctx, log)
	env.WarnUnknown(ctx, log, os.Environ(), c)
}

// The fixed terms of the memory formula, which is the chart's queen.memory.
const (
	mebibyte       = 1 << 20
	parkedPopBytes = 8 << 10
	// parkedTLSPopBytes is larger, because a connection with TLS stays with net/http while it waits.
	parkedTLSPopBytes = 96 << 10
	baseBytes         = 192 * mebibyte
	// spoolBytes is for the spool's index of partitions and for one round of its drain.
	spoolBytes = 32 * mebibyte
	// leastPopBytes is room for four of the largest pop responses.
	leastPopBytes = 64 * mebibyte
)

// MemoryBytes is the resident memory that a broker with these settings stays within, while its
// ephemeral queues take the given bytes. The formula counts them as full.
func (c *Config) MemoryBytes(ephemeral int64) int64 {
	caches := (int64(c.Engine.DedupCacheMB) + int64(c.Engine.AckRegistryMB) + int64(c.Flow.SegmentCacheMB)) * mebibyte
	inflight := c.Server.MaxInflightBytes
	total := caches + ephemeral + 2*inflight + inflight/8 + int64(c.Flow.MaxParked)*c.ParkedPopBytes() + baseBytes
	if c.Spool.On() {
		total += spoolBytes
	}
	return total
}

// ParkedPopBytes is what the formula allows for each of QUEEN_MAX_PARKED_POPS.
func (c *Config) ParkedPopBytes() int64 {
	if c.TLS.On() {
		return parkedTLSPopBytes
	}
	return parkedPopBytes
}

// SegmentBytes is the budget for large segments that pops read. It is part of the base.
func (*Config) SegmentBytes() int64 { return leastPopBytes }

// ResponseBytes is the budget for all responses. It is part of the base, and grows at the
// expense of ItemBytes.
func (c *Config) ResponseBytes() int64 { return leastPopBytes + c.popShare() }

// ItemBytes is the budget for the work on the items of requests.
func (c *Config) ItemBytes() int64 { return c.Server.MaxInflightBytes - c.popShare() }

// popShare is the part of the formula's second MaxInflightBytes that goes to responses.
func (c *Config) popShare() int64 { return max(c.Server.MaxInflightBytes-leastPopBytes, 0) / 4 * 3 }
