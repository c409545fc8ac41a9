package pgdb

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/socket"
)

const (
	// MaxStatementTimeout is the largest allowed statement timeout. With a longer one, a push could
	// commit later than the two minutes of slack in the pop's candidate scan (invariant
	// lost-hints).
	MaxStatementTimeout = 100 * time.Second

	minPoolSize = 2 // leaves one connection for checks while another is busy
	maxPoolSize = 10000
	maxPort     = 65535

	connectTimeout        = 5 * time.Second
	acquireTimeoutDefault = 10 * time.Second
	applicationDefault    = "queen"

	// cancelGrace is how long the server has to respond to a cancel request before the connection
	// is closed.
	cancelGrace = 3 * time.Second

	// TCP keepalives, used on both client and server. They detect a dead peer within 20 s
	// instead of the operating system's default of two hours.
	keepaliveIdle     = 5 * time.Second
	keepaliveInterval = 5 * time.Second
	keepaliveCount    = 3
)

// Config holds the PostgreSQL connection settings. services/internal/config reads the tags.
type Config struct {
	// URL is a postgres:// URL that replaces the individual fields below. Resolve fills them in
	// from it.
	URL      config.Secret `envconfig:"PG_URL" without:"PG_URL_FILE"`
	Host     string        `envconfig:"PG_HOST" default:"localhost" without:"PG_URL,PG_URL_FILE"` // name, address, or Unix socket directory
	Port     int           `envconfig:"PG_PORT" default:"5432" without:"PG_URL,PG_URL_FILE"`
	User     string        `envconfig:"PG_USER" default:"postgres" without:"PG_URL,PG_URL_FILE"`
	Password config.Secret `envconfig:"PG_PASSWORD" default:"postgres" without:"PG_URL,PG_URL_FILE,PG_PASSWORD_FILE"`
	Database string        `envconfig:"PG_DATABASE" default:"postgres" alias:"PG_DB" without:"PG_URL,PG_URL_FILE"`
	// UseSSL enables TLS and verifies the certificate chain and host name. The connection never
	// falls back to plain text. NoSSL is set if the variable is false. With neither, sslMode decides.
	UseSSL bool `envconfig:"PG_USE_SSL" without:"PG_URL,PG_URL_FILE"`
	NoSSL  bool `ignored:"true"`
	// SSLVerify set to false accepts any certificate, unless SSLRootCert is set.
	SSLVerify   bool   `envconfig:"PG_SSL_REJECT_UNAUTHORIZED" default:"true" without:"PG_URL,PG_URL_FILE"`
	SSLRootCert string `envconfig:"PG_SSL_ROOT_CERT" without:"PG_SSL_ROOT_CERT_FILE"` // PEM content, not a path

	// These files are read for each new connection. URLFile replaces URL. The others work with and
	// without a URL, whose password PasswordFile overrides.
	URLFile         string `envconfig:"PG_URL_FILE"`
	PasswordFile    string `envconfig:"PG_PASSWORD_FILE"`
	SSLRootCertFile string `envconfig:"PG_SSL_ROOT_CERT_FILE"`
	SSLCertFile     string `envconfig:"PG_SSL_CERT_FILE"`
	SSLKeyFile      string `envconfig:"PG_SSL_KEY_FILE"`

	Libpq Libpq

	PoolSize int `envconfig:"DB_POOL_SIZE" default:"40"`
	// StatementTimeout is the timeout of one call to Do, in milliseconds.
	StatementTimeout int `envconfig:"QUEEN_STMT_TIMEOUT_MS" default:"30000"`
	// KeepSynchronousCommit leaves synchronous_commit as the server, the database or the role sets it.
	KeepSynchronousCommit bool `envconfig:"QUEEN_KEEP_SYNCHRONOUS_COMMIT" default:"false"`

	// ApplicationName appears in pg_stat_activity, unless URL has a name. The default is "queen".
	ApplicationName string `ignored:"true"`
	// AcquireTimeout limits the wait for a connection when the pool is full. The default is 10 s. A
	// caller that opens a new connection gets at least the connect timeout.
	AcquireTimeout time.Duration `ignored:"true"`
	// MaxWaiting limits the callers that wait for one share of a Shared pool. Zero means no limit.
	MaxWaiting int `ignored:"true"`
	// Shared keeps the calls of one name from taking all connections, by the rule of shares.Fits.
	Shared bool `ignored:"true"`
	// ByTenant gives each tenant of DoFor its own share for each name.
	ByTenant bool `ignored:"true"`
	// ServerEnds makes the server enforce the statement timeout. A statement that times out is then
	// known to be rolled back, and the session stays usable. The client-side timeout becomes a
	// fallback.
	ServerEnds bool `ignored:"true"`
	// Keys are the encryption keys of the process. Every session declares their ids to SQL
	// (invariant encryption-in-sql).
	Keys *envelope.Keyring `ignored:"true"`
	// Follows is another pool of the process on the same database, or nil. When either notices that
	// the database has changed, both renew their connections. While logins fail, this pool uses the
	// other if it has no connection of its own.
	Follows *DB `ignored:"true"`
	// OneCell makes the pool reject a standby, the copy of an unfinished split, and a database that a
	// split has separated from the one in use.
	OneCell bool `ignored:"true"`
	// EmptiedSearchPath makes a missing schema qualifier fail; for tests.
	EmptiedSearchPath bool `ignored:"true"`
}

// StatementDeadline returns StatementTimeout as a duration.
func (c Config) StatementDeadline() time.Duration {
	return time.Duration(c.StatementTimeout) * time.Millisecond
}

// limits returns the client-side and server-side statement timeouts. The longer one is a fallback
// for the shorter one.
func (c Config) limits() (client, server time.Duration) {
	if c.ServerEnds {
		return c.StatementDeadline() + clientMargin, c.StatementDeadline()
	}
	return c.StatementDeadline(), c.StatementDeadline() + serverMargin
}

func (c Config) acquireTimeout() time.Duration {
	if c.AcquireTimeout > 0 {
		return c.AcquireTimeout
	}
	return acquireTimeoutDefault
}

// Validate reports every invalid value with the name of its variable.
func (c Config) Validate() error {
	_, rootsErr := c.roots()
	_, certErr := c.clientCertificates()
	_, passwordErr := c.filePassword()
	return errors.Join(
		c.validateServer(),
		config.Between("DB_POOL_SIZE", c.PoolSize, minPoolSize, maxPoolSize),
		config.Between("QUEEN_STMT_TIMEOUT_MS", c.StatementTimeout, 1, int(MaxStatementTimeout.Milliseconds())),
		rootsErr, certErr, passwordErr,
	)
}

func (c Config) validateServer() error {
	if err := c.readURL(); err != nil {
		return err
	}
	if c.URL != "" {
		_, err := c.parseURL()
		return err
	}
	problems := []error{
		present("PG_HOST", c.Host),
		c.plainHost(),
		config.Between("PG_PORT", c.Port, 1, maxPort),
		present("PG_USER", c.User),
		present("PG_DATABASE", c.Database),
	}
	if c.NoSSL && (c.SSLCertFile != "" || c.hasRoots()) {
		problems = append(problems, &config.ValueError{Name: "PG_USE_SSL", Value: "false", Allowed: "with " + rootsVariable + ", " + rootsFileVariable + " or " + certVariable + " only true"})
	}
	if c.UseSSL && isSocket(c.Host) {
		problems = append(problems, &config.ValueError{
			Name: "PG_USE_SSL", Value: "true", Allowed: "with a Unix socket as PG_HOST only false",
		})
	}
	if err := errors.Join(problems...); err != nil {
		return err
	}
	_, err := c.parseURL()
	return err
}

func present(name, value string) error {
	if strings.TrimSpace(value) != "" && !strings.ContainsRune(value, 0) {
		return nil
	}
	return &config.ValueError{Name: name, Value: value, Allowed: "a text that is not empty"}
}

// plainHost rejects a connection string in PG_HOST. It may contain a password, which would appear
// in the log and in every connection error.
func (c Config) plainHost() error {
	if !strings.ContainsAny(c.Host, "@=") && !strings.Contains(c.Host, "://") {
		return nil
	}
	return &config.ValueError{Name: "PG_HOST", Value: "<hidden>", Allowed: "a host name, an address or the folder of a socket, and no connection string (that is PG_URL),"}
}

// poolConfig builds pgx's configuration. Of libpq's variables, only those in Libpq have an
// effect.
func (c Config) poolConfig() (*pgxpool.Config, error) {
	pc, err := c.urlConfig()
	if err == nil && c.PasswordFile != "" {
		pc.ConnConfig.Password, err = c.filePassword()
	}
	if err != nil {
		return nil, err
	}
	cc := pc.ConnConfig
	cc.RuntimeParams = map[string]string{paramApplication: cmp.Or(cc.RuntimeParams[paramApplication], c.ApplicationName, applicationDefault)}
	dialer := &net.Dialer{KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: keepaliveIdle, Interval: keepaliveInterval, Count: keepaliveCount,
	}}
	cc.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, addr)
		return socket.Direct(conn), err
	}
	cc.OnNotice = noteCancelledWait
	return pc, nil
}
