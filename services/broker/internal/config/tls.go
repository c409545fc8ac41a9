package config

import (
	"errors"
	"fmt"
	"strings"

	env "github.com/queenmq/queen/pkg/config"
)

// TLS configures TLS on the client listener. Each value is the path of a PEM file.
type TLS struct {
	Cert string `envconfig:"QUEEN_TLS_CERT"` // the certificate, followed by its intermediates
	Key  string `envconfig:"QUEEN_TLS_KEY"`
	// ClientCA makes the listener require a client certificate that one of these CAs has signed.
	ClientCA string `envconfig:"QUEEN_TLS_CLIENT_CA"`
}

// pemInBase64 is how a PEM file begins when it is copied from a Kubernetes Secret.
const pemInBase64 = "LS0tLS1CRUdJTi"

// On reports whether the client listener uses TLS.
func (t TLS) On() bool { return t.Cert != "" }

// Validate checks that the variables are set together. The listener reads the files.
func (t TLS) Validate() error {
	var problems []error
	for _, v := range [][2]string{{"QUEEN_TLS_CERT", t.Cert}, {"QUEEN_TLS_KEY", t.Key}, {"QUEEN_TLS_CLIENT_CA", t.ClientCA}} {
		// Paths are logged, so the text of a key must not be taken for one.
		if strings.Contains(v[1], "-----BEGIN") || strings.HasPrefix(v[1], pemInBase64) {
			problems = append(problems, fmt.Errorf("%s: the path of a PEM file is allowed, not its contents", v[0]))
		}
	}
	if t.Cert != "" && t.Key == "" {
		problems = append(problems, &env.ValueError{Name: "QUEEN_TLS_KEY", Allowed: "with QUEEN_TLS_CERT only the path of its private key"})
	}
	if t.Cert == "" && (t.Key != "" || t.ClientCA != "") {
		problems = append(problems, &env.ValueError{
			Name: "QUEEN_TLS_CERT", Allowed: "with QUEEN_TLS_KEY or QUEEN_TLS_CLIENT_CA only the path of the broker's certificate",
		})
	}
	return errors.Join(problems...)
}
