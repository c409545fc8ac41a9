package httpapi

import (
	_ "embed"
	"net/http"
)

//go:embed openapi.yaml
var description []byte

// yamlType is the media type of RFC 9512.
const yamlType = "application/yaml"

// Describe responds with the OpenAPI description of every route.
func Describe(c *Exchange) error { return c.RespondAs(http.StatusOK, yamlType, description) }
