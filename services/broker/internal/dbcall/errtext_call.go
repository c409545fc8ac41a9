package dbcall

import "fmt"

// CallError is a failed database call. Its text is meant for the client.
type CallError struct {
	verb string
	err  error
}

func (e *CallError) Error() string { return fmt.Sprintf("%s failed: %v", e.verb, e.err) }
func (e *CallError) Unwrap() error { return e.err }

// Failed wraps the error of the database call that verb names. It returns nil if err is nil.
func Failed(verb string, err error) error {
	if err == nil {
		return nil
	}
	return &CallError{verb, err}
}
