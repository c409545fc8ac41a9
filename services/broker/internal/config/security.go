package config

import (
	"errors"

	env "github.com/queenmq/queen/pkg/config"
)

// Security holds the security settings. This version implements none of them, and does not start if
// one is switched on.
type Security struct {
	JWT     bool `envconfig:"JWT_ENABLED" default:"false"`
	Tenancy bool `envconfig:"QUEEN_TENANCY_HEADER" default:"false"`
	// TrustedProxy declares that only a proxy, which sets the tenant, can reach the broker. Tenancy
	// requires it, since a client could otherwise choose whose keys it reads.
	TrustedProxy bool `envconfig:"QUEEN_KV_TRUSTED_PROXY" default:"false"`
}

// Validate rejects security features that are not implemented.
func (s Security) Validate() error {
	var problems []error
	if s.JWT {
		problems = append(problems, &env.ValueError{
			Name: "JWT_ENABLED", Value: "true", Allowed: "only false (this version has no authentication)",
		})
	}
	if s.Tenancy {
		problems = append(problems, &env.ValueError{
			Name: "QUEEN_TENANCY_HEADER", Value: "true", Allowed: "only false (this version has one tenant)",
		})
	}
	if s.Tenancy && !s.TrustedProxy {
		problems = append(problems, &env.ValueError{
			Name: "QUEEN_KV_TRUSTED_PROXY", Value: "false", Allowed: "with QUEEN_TENANCY_HEADER only true (a proxy must set the tenant)",
		})
	}
	return errors.Join(problems...)
}
