package config

import (
	"errors"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	env "github.com/queenmq/queen/pkg/config"
)

// SQS configures the listener for the Amazon SQS API.
type SQS struct {
	Port int `envconfig:"QUEEN_SQS_PORT" default:"0" between:"0,65535"` // 0 switches the API off
	// URL is the origin of queue URLs. Without one, they have the origin of the request.
	URL    string `envconfig:"QUEEN_SQS_URL"`
	Region string `envconfig:"QUEEN_SQS_REGION" default:"us-east-1"` // in ARNs
	// KeysFile is the path of a JSON file with access keys. Without one, signatures are not checked.
	KeysFile string `envconfig:"QUEEN_SQS_KEYS_FILE"`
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
	var problems []error
	if c.SQS.Port == c.Server.Port {
		problems = append(problems, &env.ValueError{Name: "QUEEN_SQS_PORT", Value: strconv.Itoa(c.SQS.Port), Allowed: "a port other than PORT"})
	}
	if c.SQS.KeysFile == "" && (c.Security.Enabled || c.Security.Tenancy()) {
		problems = append(problems, errors.New(
			"QUEEN_SQS_KEYS_FILE is required with authentication or tenancy, because QUEEN_SQS_PORT would otherwise admit anyone as an admin"))
	}
	return errors.Join(problems...)
}
