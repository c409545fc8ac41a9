package config

import env "github.com/queenmq/queen/pkg/config"

// Webhooks configures delivery to HTTP endpoints.
type Webhooks struct {
	// Allow lists where the broker may connect: ranges, addresses and "public". Empty switches webhooks off.
	Allow string `envconfig:"QUEEN_WEBHOOK_ALLOW"`
	// CACert is the path of a PEM file with authorities to trust besides the public ones.
	CACert       string `envconfig:"QUEEN_WEBHOOK_CA_CERT"`
	MaxPerTenant int    `envconfig:"QUEEN_WEBHOOK_MAX_PER_TENANT" default:"1000"`
}

// Validate checks the limit. The sender checks the other two settings when the broker starts.
func (w Webhooks) Validate() error {
	return env.Between("QUEEN_WEBHOOK_MAX_PER_TENANT", w.MaxPerTenant, 1, maxCount)
}
