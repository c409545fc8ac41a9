package config

// Webhooks configures delivery to HTTP endpoints.
type Webhooks struct {
	// Allow lists where the broker may connect: ranges, addresses and "public". Empty switches webhooks off.
	Allow string `envconfig:"QUEEN_WEBHOOK_ALLOW"`
	// CACert is the path of a PEM file with authorities to trust besides the public ones.
	CACert       string `envconfig:"QUEEN_WEBHOOK_CA_CERT"`
	MaxPerTenant int    `envconfig:"QUEEN_WEBHOOK_MAX_PER_TENANT" default:"1000" between:"1,1_048_576"`
}
