package httpapi

import (
	"net/http"

	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
)

// serveDashboard responds if the request reads a file of the dashboard, and reports whether it did.
// The files hold no data, so they bypass the guard. Any other request is left to the router.
func (a *API) serveDashboard(w http.ResponseWriter, r *http.Request) bool {
	file := a.Dashboard[r.URL.RawPath]
	if file == nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	listener.ExpectWrite(w, file.Size())
	file.ServeHTTP(w, r)
	return true
}
