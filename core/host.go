package core

import (
	"math"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// hostProblem returns the reason why host is not a valid host name or IP address, or "".
func hostProblem(host string) string {
	const allowed = "must be an IPv4 address, an IPv6 address without brackets, or a host name"
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	if host == "" || len(host) > 253 || strings.Trim(host, "0123456789.") == "" {
		return allowed
	}
	for _, label := range strings.Split(strings.TrimSuffix(host, "."), ".") {
		if label == "" || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' ||
			strings.ContainsFunc(label, func(r rune) bool {
				return r == '.' || r > 127 || !topicNameByte(byte(r))
			}) {
			return allowed
		}
	}
	return ""
}

// addressProblem returns the reason why address is not a valid HOST:PORT, or "".
func addressProblem(address string) string {
	const allowed = "must be HOST:PORT, such as 10.0.0.1:9091, [::1]:9091 or node1:9091"
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return allowed
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > math.MaxUint16 {
		return allowed
	}
	return hostProblem(host)
}

// hostIsWildcard reports whether a listener on host serves all addresses.
func hostIsWildcard(host string) bool {
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.IsUnspecified()
}

// hostsOverlap reports whether listeners on the two hosts would conflict on the same port.
func hostsOverlap(a, b string) bool {
	return a == b || hostIsWildcard(a) || hostIsWildcard(b)
}

// pathProblem returns the reason why path is not a valid directory path, or "". It rejects an
// unexpanded ~ or variable. Using it literally would create a directory of that name, and expanding
// it here would abandon any such directory that already exists.
func pathProblem(path string) string {
	switch {
	case path == "" || strings.ContainsRune(path, 0):
		return "must be a path"
	case path[0] == '~' || path[0] == '$':
		return "the broker does not expand ~ or variables: give the full path, or use ./" +
			path + " if you mean the name literally"
	}
	return ""
}
