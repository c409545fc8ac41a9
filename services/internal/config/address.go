package config

import (
	"net/netip"
	"strings"
)

// Loopback is the address that a service listens on unless a setting names another.
const Loopback = "127.0.0.1"

// IsLoopback reports whether a host without a port is localhost or a loopback address. It resolves no name.
func IsLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && address.IsLoopback()
}

// CheckBindAddr checks the value of QUEEN_BIND_ADDR: nothing, a host name, or an IP address without brackets.
func CheckBindAddr(host string) error {
	if _, err := netip.ParseAddr(host); err == nil || !strings.ContainsAny(host, ":/[] \t") {
		return nil
	}
	return &ValueError{Name: "QUEEN_BIND_ADDR", Value: host, Allowed: "a host name or an IP address without a port"}
}
