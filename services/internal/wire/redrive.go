package wire

import (
	"regexp"
)

var causeForm = regexp.MustCompile(`^[0-9a-f]{32}$`)

// Cause returns the id of a cause of dead letters, or "" if it is not given.
func (f *Fields) Cause(name string) string {
	cause := f.Text(name)
	if f.Given(name) && !causeForm.MatchString(cause) {
		f.Invalid(name, "the 32 hexadecimal digits of a cause from GET /api/v1/dlq/summary")
	}
	return cause
}
