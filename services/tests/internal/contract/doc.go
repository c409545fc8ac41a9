// Package contract checks a broker's responses against its OpenAPI description.
package contract
