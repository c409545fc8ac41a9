package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	env "github.com/queenmq/queen/services/internal/config"
)

// SQS configures the listener for the Amazon SQS API.
type SQS struct {
	Port int `envconfig:"QUEEN_SQS_PORT" default:"0" between:"0,65535"` // 0 switches the API off
	// URL is the origin of queue URLs. Without one, they have the origin of the request.
	URL    string `envconfig:"QUEEN_SQS_URL"`
	Region string `envconfig:"QUEEN_SQS_REGION" default:"us-east-1"` // in ARNs
	// KeysFile is the path of a JSON file with access keys. Without one, signatures are not checked.
	KeysFile string `envconfig:"QUEEN_SQS_KEYS_FILE"`
	// LongDelays allows a DelaySeconds up to a queue's retention period.
	LongDelays bool `envconfig:"QUEEN_SQS_LONG_DELAYS" default:"false"`
}

var regionName = regexp.MustCompile(`^[a-z0-9-]{1,63}$`)

// On reports whether the broker serves the API.
func (s SQS) On() bool { return s.Port > 0 }

// SQSAddr is the address of the SQS listener.
func (c *Config) SQSAddr() string {
	return net.JoinHostPort(c.Server.BindAddr, strconv.Itoa(c.SQS.Port))
}

// Validate checks each variable by itself. The front end reads the file.
func (s SQS) Validate() error {
	var problems []error
	if s.URL != "" && !isOrigin(s.URL) { // the value is not shown, because it may hold a password
		problems = append(problems, errors.New("QUEEN_SQS_URL: only http or https, a host and a port are allowed, as in https://sqs.example.com:9324"))
	}
	if !regionName.MatchString(s.Region) {
		problems = append(problems, &env.ValueError{
			Name: "QUEEN_SQS_REGION", Value: s.Region, Allowed: "a name of 1 to 63 lower-case letters, digits and hyphens, such as us-east-1,",
		})
	}
	// Paths are logged, so the keys themselves must not be taken for one.
	if strings.ContainsAny(s.KeysFile, "{\n") {
		problems = append(problems, errors.New("QUEEN_SQS_KEYS_FILE: the path of a JSON file is allowed, not its contents"))
	}
	return errors.Join(problems...)
}

func isOrigin(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" &&
		strings.TrimSuffix(text, "/") == u.Scheme+"://"+u.Host
}

// Validate checks the SQS listener against the other blocks.
func (c *Config) Validate() error {
	if !c.SQS.On() {
		return nil
	}
	problems := []error{env.RejectBlank("QUEEN_SQS_KEYS_FILE")}
	if c.SQS.Port == c.Server.Port {
		problems = append(problems, &env.ValueError{Name: "QUEEN_SQS_PORT", Value: strconv.Itoa(c.SQS.Port), Allowed: "a port other than PORT"})
	}
	if c.SQS.KeysFile == "" && (c.Security.Enabled || c.Security.Tenancy()) {
		problems = append(problems, errors.New(
			"QUEEN_SQS_KEYS_FILE is required with authentication or tenancy, because QUEEN_SQS_PORT would otherwise admit anyone as an admin"))
	}
	return errors.Join(problems...)
}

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
	problems := checkPEMPaths("QUEEN_TLS_CERT", t.Cert, "QUEEN_TLS_KEY", t.Key, "QUEEN_TLS_CLIENT_CA", t.ClientCA)
	problems = append(problems, env.RejectBlank("QUEEN_TLS_CERT", "QUEEN_TLS_KEY", "QUEEN_TLS_CLIENT_CA"))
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

// Spool configures the disk spool.
type Spool struct {
	// Dir is the folder of the spool. Without one there is no spool.
	Dir      string `envconfig:"FILE_BUFFER_DIR"`
	MaxBytes int64  `envconfig:"FILE_BUFFER_MAX_BYTES" default:"1073741824" between:"1,1_099_511_627_776"`
	// EventsPerFile is the number of messages after which a new file begins.
	EventsPerFile int `envconfig:"FILE_BUFFER_EVENTS_PER_FILE" default:"10000" between:"1,1_048_576"`
}

// On reports whether the broker has a spool.
func (s Spool) On() bool { return s.Dir != "" }

// Webhooks configures delivery to HTTP endpoints.
type Webhooks struct {
	// Allow lists where the broker may connect: ranges, addresses and "public". Empty switches webhooks off.
	Allow string `envconfig:"QUEEN_WEBHOOK_ALLOW"`
	// CACert is the path of a PEM file with authorities to trust besides the public ones.
	CACert string `envconfig:"QUEEN_WEBHOOK_CA_CERT"`
	// ClientCert and ClientKey are the paths of the PEM files for endpoints that ask for a certificate.
	ClientCert string `envconfig:"QUEEN_WEBHOOK_CLIENT_CERT"`
	ClientKey  string `envconfig:"QUEEN_WEBHOOK_CLIENT_KEY"`
	// Proxy is the URL of an HTTP proxy. It may hold a password.
	Proxy string `envconfig:"QUEEN_WEBHOOK_PROXY" secret:"true"`
	// ShowResponses records the start of the response to a failed request, for admins.
	ShowResponses bool `envconfig:"QUEEN_WEBHOOK_SHOW_RESPONSES" default:"false"`
	MaxPerTenant  int  `envconfig:"QUEEN_WEBHOOK_MAX_PER_TENANT" default:"1000" between:"1,1_048_576"`
}

// Validate checks that the variables of the client certificate are set together. The sender reads the files.
func (w Webhooks) Validate() error {
	problems := checkPEMPaths("QUEEN_WEBHOOK_CA_CERT", w.CACert, "QUEEN_WEBHOOK_CLIENT_CERT", w.ClientCert, "QUEEN_WEBHOOK_CLIENT_KEY", w.ClientKey)
	if (w.ClientCert == "") != (w.ClientKey == "") {
		problems = append(problems, errors.New("QUEEN_WEBHOOK_CLIENT_CERT and QUEEN_WEBHOOK_CLIENT_KEY: both or neither must be set"))
	}
	return errors.Join(problems...)
}

// checkPEMPaths takes variables and their values in turn. Paths are logged, so the text of a key must not be
// taken for one.
func checkPEMPaths(variablesAndValues ...string) (problems []error) {
	for v := range slices.Chunk(variablesAndValues, 2) {
		if strings.Contains(v[1], "-----BEGIN") || strings.HasPrefix(v[1], pemInBase64) {
			problems = append(problems, fmt.Errorf("%s: the path of a PEM file is allowed, not its contents", v[0]))
		}
	}
	return problems
}
