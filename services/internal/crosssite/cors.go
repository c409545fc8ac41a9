package crosssite

import (
	"net/http"
	"slices"
)

// Origins holds the origins whose pages may call an API and read its responses.
type Origins []string

// AllowedOrigins returns the origins of a valid Config.
func (c Config) AllowedOrigins() (origins Origins) {
	for _, origin := range entries(c.Origins) {
		origins = append(origins, originOf(origin))
	}
	return origins
}

// ServeCORS adds the headers of CORS to the response to a listed origin. It responds to a preflight request
// itself, and reports whether it did.
func (o Origins) ServeCORS(w http.ResponseWriter, r *http.Request) bool {
	if len(o) == 0 {
		return false
	}
	header, origin := w.Header(), first(r, "Origin")
	header.Add("Vary", "Origin")
	if !slices.Contains(o, origin) {
		return false
	}
	header.Set("Access-Control-Allow-Origin", origin)
	header.Set("Access-Control-Expose-Headers", "*")
	method := first(r, "Access-Control-Request-Method")
	if r.Method != http.MethodOptions || method == "" {
		return false
	}
	header.Set("Access-Control-Allow-Methods", method)
	header.Set("Access-Control-Allow-Headers", first(r, "Access-Control-Request-Headers"))
	w.WriteHeader(http.StatusNoContent)
	return true
}
