package webhooks

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

var (
	errAddressNotListed = errors.New("QUEEN_WEBHOOK_ALLOW does not include its address")
	errAddressForbidden = errors.New("its address is link-local, multicast or unspecified, which QUEEN_WEBHOOK_ALLOW cannot allow")
	errAddressMetadata  = errors.New("its address is that of a cloud's metadata service, which no range in QUEEN_WEBHOOK_ALLOW includes")
)

var (
	// forbiddenRanges are the unspecified, link-local, multicast and broadcast addresses.
	forbiddenRanges = mustParseRanges("0.0.0.0/8", "::/128", "169.254.0.0/16", "fe80::/10", "224.0.0.0/4", "ff00::/8", "255.255.255.255/32")

	// A public address is in unicastRanges and not in specialRanges, which follows IANA's special-purpose registries.
	unicastRanges = mustParseRanges("0.0.0.0/0", "2000::/3")
	specialRanges = mustParseRanges(
		"127.0.0.0/8",                                   // loopback
		"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", // private
		"100.64.0.0/10",             // carrier-grade NAT
		"192.0.0.0/24", "2001::/23", // protocol assignments, including Teredo
		"192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24", "2001:db8::/32", "3fff::/20", // documentation
		"192.88.99.0/24", // 6to4 relays
		"198.18.0.0/15",  // benchmarks
		"240.0.0.0/4",    // reserved
	)

	// metadataRanges are the addresses outside the link-local ranges at which clouds hand out a machine's credentials.
	// Only an entry for the single address allows one, since another network may use it for an ordinary host.
	metadataRanges = mustParseRanges(
		"100.100.100.200/32", "fd00:100::100:200/128", // Alibaba
		"168.63.129.16/32",                         // Azure
		"192.0.0.192/32", "fd00:c1::a9fe:a9fe/128", // Oracle
		"100.96.0.96/32",        // Volcano Engine
		"fd00:ec2::/32",         // Amazon
		"fd20:ce::254/128",      // Google
		"fd00:a9fe:a9fe::1/128", // Akamai
		"fd00:42::42/128",       // Scaleway
	)

	// The last four bytes of these are an IPv4 address: mapped, translated, compatible and NAT64.
	ipv4SuffixRanges = mustParseRanges("::ffff:0:0/96", "::ffff:0:0:0/96", "::/96", "64:ff9b::/96")
	sixToFourRange   = netip.MustParsePrefix("2002::/16")
)

// addressRule says where a broker may connect. The zero value allows nothing.
type addressRule struct {
	public bool
	listed addressRanges
}

// parseAddressRule reads QUEEN_WEBHOOK_ALLOW, whose entries are separated by commas or white space.
func parseAddressRule(allow string) (addressRule, error) {
	var rule addressRule
	for entry := range strings.FieldsFuncSeq(allow, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		if strings.EqualFold(entry, "public") {
			rule.public = true
			continue
		}
		prefix, err := parseRange(entry)
		if err != nil {
			return addressRule{}, fmt.Errorf("QUEEN_WEBHOOK_ALLOW has the entry %q: %w", entry, err)
		}
		rule.listed = append(rule.listed, prefix)
	}
	return rule, nil
}

func parseRange(entry string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(entry); err == nil {
		entry = fmt.Sprintf("%s/%d", addr, addr.BitLen())
	}
	prefix, err := netip.ParsePrefix(entry)
	if err != nil {
		return prefix, errors.New("a range such as 10.0.0.0/8, an IP address without a port or zone, or the word public is allowed")
	}
	prefix = prefix.Masked()
	switch first := prefix.Addr(); {
	case first.Is4In6():
		return netip.PrefixFrom(first.Unmap(), prefix.Bits()-96), nil
	case unwrapIPv4(first) != first:
		return prefix, errors.New("these addresses are checked as the IPv4 addresses inside them, so list those")
	}
	return prefix, nil
}

// check returns nil if a broker may connect to addr.
func (r addressRule) check(addr netip.Addr) error {
	addr = unwrapIPv4(addr.WithZone("")) // No range contains an address that has a zone.
	switch {
	case forbiddenRanges.contain(addr):
		return errAddressForbidden
	case metadataRanges.contain(addr) && !slices.Contains(r.listed, netip.PrefixFrom(addr, addr.BitLen())):
		return errAddressMetadata
	case r.listed.contain(addr), r.public && unicastRanges.contain(addr) && !specialRanges.contain(addr):
		return nil
	}
	return errAddressNotListed
}

// withoutEffect returns the listed ranges that hold only forbidden addresses, such as 0.0.0.0 without /0.
func (r addressRule) withoutEffect() (ranges addressRanges) {
	for _, p := range r.listed {
		if slices.ContainsFunc(forbiddenRanges, func(f netip.Prefix) bool { return f.Bits() <= p.Bits() && f.Contains(p.Addr()) }) {
			ranges = append(ranges, p)
		}
	}
	return ranges
}

// unwrapIPv4 returns the IPv4 address inside addr, or addr if there is none.
func unwrapIPv4(addr netip.Addr) netip.Addr {
	b := addr.As16()
	switch {
	case addr == netip.IPv6Loopback(), addr == netip.IPv6Unspecified():
		return addr
	case ipv4SuffixRanges.contain(addr):
		return netip.AddrFrom4([4]byte(b[12:]))
	case sixToFourRange.Contains(addr):
		return netip.AddrFrom4([4]byte(b[2:6]))
	}
	return addr
}

type addressRanges []netip.Prefix

func mustParseRanges(texts ...string) (ranges addressRanges) {
	for _, text := range texts {
		ranges = append(ranges, netip.MustParsePrefix(text))
	}
	return ranges
}

func (r addressRanges) contain(addr netip.Addr) bool {
	return slices.ContainsFunc(r, func(p netip.Prefix) bool { return p.Contains(addr) })
}
