package routes

import (
	"encoding/json"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// procedure runs the read-only call of a management route and sends its result to the client
// unchanged. verb names the call in error messages.
func (a *api) procedure(c *httpapi.Exchange, verb string, call admin.Procedure) error {
	return c.Result(a.Admin.Read(c.Ctx(), verb, admin.ErrProcedure, call))
}

// lookup is like procedure, for a call that reports an error if its object does not exist.
func (a *api) lookup(c *httpapi.Exchange, verb string, call admin.Procedure) error {
	return c.Result(a.Admin.Read(c.Ctx(), verb, admin.ErrNotFound, call))
}

// extended returns the JSON object doc with the members of more appended.
func extended(doc store.RawJSON, more any) store.RawJSON {
	members, err := json.Marshal(more)
	if err != nil || len(members) < 2 { // strings and booleans always encode
		return doc
	}
	return append(append(doc[:len(doc)-1:len(doc)-1], ','), members[1:]...)
}
