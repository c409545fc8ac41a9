package webhooks

import (
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAddressRule(t *testing.T) {
	t.Parallel()
	const forbidden = `0.0.0.0 0.1.2.3 :: ::%eth0 169.254.0.0 169.254.255.255 fe80::1 fe80::1%eth0 febf::1 224.0.0.1 239.255.255.255
		ff02::1 ff0e::1 255.255.255.255 ::ffff:0.0.0.0 ::ffff:169.254.0.1 ::ffff:0:169.254.0.1 ::169.254.0.1 64:ff9b::169.254.0.1
		64:ff9b::169.254.0.1%eth0 2002:a9fe:1::1`
	for _, tc := range []struct{ allow, allowed, rejected string }{
		{"", "", "127.0.0.1 ::1 11.0.0.1"},
		{
			"public",
			`1.0.0.0 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 172.15.255.255 172.32.0.0 198.20.0.0 223.255.255.255
			2001:200::1 2600::1 ::ffff:11.0.0.1 64:ff9b::11.0.0.1 2002:b00:1::1`,
			`127.0.0.1 127.255.255.255 10.0.0.0 172.16.0.0 172.31.255.255 192.168.1.1 100.64.0.0 100.127.255.255 192.0.0.1 192.0.2.1
			198.51.100.1 203.0.113.1 192.88.99.1 198.19.255.255 240.0.0.1 ::1 ::1%lo fc00::1 fd00::1 fec0::1 100::1
			2001::1 2001:2::1 2001:db8::1 2001:db8::1%eth0 3fff::1 5f00::1 64:ff9b:1::1
			::ffff:127.0.0.1 ::127.0.0.1 64:ff9b::10.0.0.1 2002:a00:1::1`,
		},
		{"10.1.0.0/16,::1", "10.1.0.0 10.1.255.255 ::ffff:10.1.0.1 ::1 ::1%lo", "10.0.255.255 10.2.0.0 127.0.0.1 11.0.0.1"},
		{" Public, 10.0.0.7\nFD00::5/8,\r", "11.0.0.1 10.0.0.7 fd12::1", "10.0.0.8 fc00::1"},
		{"::ffff:10.0.0.0/104 ::ffff:127.0.0.1", "10.9.9.9 127.0.0.1", "11.0.0.0 127.0.0.2"},
		{"::/0", "::1 fd00::1", "127.0.0.1 ::ffff:127.0.0.1 64:ff9b::127.0.0.1 2002:7f00:1::"},
		{"0.0.0.0/0,::/0,169.254.0.0/16,fe80::/10", "127.0.0.1 ::1 169.253.255.255 169.255.0.0", ""},
	} {
		rule, err := parseAddressRule(tc.allow)
		require.NoError(t, err)
		require.Error(t, rule.check(netip.Addr{}))
		for want, list := range map[error]string{nil: tc.allowed, errAddressNotListed: tc.rejected, errAddressForbidden: forbidden} {
			for addr := range strings.FieldsSeq(list) {
				assert.Equal(t, want, rule.check(netip.MustParseAddr(addr)), "%s under %q", addr, tc.allow)
			}
		}
	}
}

func TestAddressRuleNamesABadEntry(t *testing.T) {
	t.Parallel()
	for entry := range strings.FieldsSeq("* true localhost 10.0.0.0/33 10.0.0 010.0.0.1 127.0.0.1:80 fd00::1%eth0 64:ff9b::/96 2002::/16") {
		_, err := parseAddressRule("public," + entry)
		require.ErrorContains(t, err, `QUEEN_WEBHOOK_ALLOW has the entry "`+entry+`"`)
	}
}

func TestAddressRuleFindsEntriesThatAllowNothing(t *testing.T) {
	t.Parallel()
	rule, err := parseAddressRule("public 0.0.0.0 0.0.0.0/0 169.254.0.0/16 169.254.0.0/15 fe80::1 ::/0 224.0.0.1 10.0.0.1")
	require.NoError(t, err)
	require.Equal(t, mustParseRanges("0.0.0.0/32", "169.254.0.0/16", "fe80::1/128", "224.0.0.1/32"), rule.withoutEffect())
}

func TestAddressOfAURLIsCheckedIfItIsLiteral(t *testing.T) {
	t.Parallel()
	s := senderFor(t, "127.0.0.1", "")
	for host, allowed := range map[string]bool{
		"127.0.0.1:80": true, "[::ffff:7f00:1]": true, "localhost": true, "127.0.0.2": false, "[::1]:80": false, "[::1%lo]": false,
	} {
		assert.Equal(t, allowed, s.checkURL(&url.URL{Host: host}) == nil, host)
	}
}

func TestOnlyItsOwnEntryAllowsAMetadataAddress(t *testing.T) {
	t.Parallel()
	broad, err := parseAddressRule("public 0.0.0.0/0 ::/0 100.64.0.0/10 100.100.100.0/24 192.0.0.0/24 fc00::/7 fd00:ec2::/64")
	require.NoError(t, err)
	for text := range strings.FieldsSeq(`100.100.100.200 168.63.129.16 192.0.0.192 100.96.0.96 fd00:ec2::254 fd00:ec2::23 fd20:ce::254 fd00:42::42
		fd00:c1::a9fe:a9fe fd00:a9fe:a9fe::1 fd00:100::100:200 fd00:ec2::254%eth0 ::ffff:100.100.100.200 64:ff9b::100.100.100.200 2002:6464:64c8::`) {
		addr := netip.MustParseAddr(text)
		assert.Equal(t, errAddressMetadata, broad.check(addr), text)
		single, err := parseAddressRule(unwrapIPv4(addr.WithZone("")).String())
		require.NoError(t, err)
		assert.NoError(t, single.check(addr), text)
	}
	for text := range strings.FieldsSeq("100.100.100.201 168.63.129.17 fd00:ec3::254 fd20:ce::255") {
		assert.NoError(t, broad.check(netip.MustParseAddr(text)), text)
	}
}
