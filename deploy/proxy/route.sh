#!/usr/bin/env bash
# Routes tenants to a cell. It writes the cells.map beside it, which HAProxy reads when it starts,
# and replaces the map of the running HAProxy in one step. No connection is closed.
set -euo pipefail
socket=$(realpath -m "${QUEEN_PROXY_SOCKET:-/run/haproxy/queen.sock}")
cd "$(dirname "$(realpath "$0")")"

fail() {
	echo "route.sh: $1" >&2
	exit 1
}
send() { socat -t 30 stdio "unix-connect:$socket"; }
# apply sends commands that print nothing when they succeed. A connection gets only as many as fit HAProxy's
# buffer, because HAProxy can drop the end of a longer input without an error.
apply() {
	local commands response
	while mapfile -t -n 100 commands && ((${#commands[@]})); do
		response=$(IFS=';' && send <<<"${commands[*]}")
		[ -z "$response" ] || fail "HAProxy did not accept the map: $response"
	done
}

read -ra tenants <<<"$(tr ',\n[:upper:]' '  [:lower:]' <<<"${*:2}")"
((${#tenants[@]})) || { echo "usage: route.sh CELL TENANT[,TENANT]..." >&2; exit 2; }
cell=$1
for tenant in "${tenants[@]}"; do
	[[ $tenant =~ ^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$ ]] || fail "a tenant must be a UUID, not ${tenant@Q}"
done
command -v socat >/dev/null || fail "socat must be installed"
cells=$(send <<<"show backend" | sed -n 's/^cell-//p') || fail "cannot reach HAProxy at $socket; set QUEEN_PROXY_SOCKET"
grep -qxF -- "$cell" <<<"$cells" || fail "HAProxy has no cell ${cell@Q}; its cells are ${cells//$'\n'/, }"

# Two runs at once would lose each other's changes.
exec 9<.
flock 9

cp -p cells.map cells.map.new
printf '%s\n' "${tenants[@]}" | awk -v cell="$cell" '
	NR == FNR { if (!moved[$1]++) added = added $1 " " cell "\n"; next }
	!(tolower($1) in moved)
	END { printf "%s", added }' - cells.map >cells.map.new
sync cells.map.new
mv cells.map.new cells.map
sync .

version=$(send <<<"prepare map cells.map" | sed -n 's/^New version created: //p')
entries=$(tr -d '\r' <cells.map | awk -v version="$version" 'NF && $1 !~ /^#/ { print "add map @" version " cells.map", $1, $2 }')
apply <<<"$entries"
added=$(send <<<"show map @$version cells.map" | awk 'NF' | wc -l)
((added == $(wc -l <<<"$entries"))) || fail "HAProxy has received only $added of the routes and keeps its previous map; run this again"
apply <<<"commit map @$version cells.map"
echo "cell $cell: ${#tenants[@]} routed"
