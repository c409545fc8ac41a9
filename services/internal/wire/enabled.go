package wire

var enabledNames = NewNames("enabled")

// ReadEnabled reads the body of POST /api/v1/system/maintenance and of POST
// /api/v1/system/maintenance/pop.
func ReadEnabled(body []byte) (enabled bool, w Warnings, err error) {
	f := ReadObject(body, enabledNames)
	enabled, ok := f.boolean("enabled", false)
	if !ok || !f.Given("enabled") {
		f.Fail(Invalid("enabled (boolean) is required"))
	}
	return enabled && f.Err() == nil, f.Warnings(), f.Err()
}
