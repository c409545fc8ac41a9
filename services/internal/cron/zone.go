package cron

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // the images have no zone files
)

// zoneSyntax excludes files that only some machines have beside their zones, such as "localtime"
// and "right/UTC".
var zoneSyntax = regexp.MustCompile(`^[A-Z][\w+-]{0,31}(/[A-Z][\w+-]{0,31}){0,2}$`)

// zones caches *time.Location by name. It holds only zones that exist, which limits its size.
var zones sync.Map

// Zone returns the IANA time zone of that name. The empty name is UTC.
func Zone(name string) (*time.Location, error) {
	if name == "" || strings.EqualFold(name, "UTC") {
		return time.UTC, nil
	}
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location), nil
	}
	// Local would be another zone on every machine.
	if name != "Local" && zoneSyntax.MatchString(name) {
		if zone, err := time.LoadLocation(name); err == nil {
			zones.Store(name, zone)
			return zone, nil
		}
	}
	return nil, fmt.Errorf(`unknown time zone %.64q; an IANA name such as "Europe/Berlin" or "UTC" is allowed`, name)
}
