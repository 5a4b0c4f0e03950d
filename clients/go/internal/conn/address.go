package conn

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

const (
	// PortDefault is used where an address names no port.
	PortDefault = 9090

	// The prefixes that a broker list may have.
	SchemePlain = "mq://"
	SchemeTLS   = "mqs://"
	SchemeUnix  = "unix:"

	// hostNever lists the characters that are invalid in a host name or IP address.
	hostNever = " \t\r\n/@?#[]"
)

// Scheme returns a broker list's scheme in lowercase, including "://", or "" if it has none.
func Scheme(list string) string {
	if name, _, ok := strings.Cut(list, "://"); ok {
		return strings.ToLower(name) + "://"
	}
	return ""
}

// ParseAddresses parses mq://host:port,host:port, with or without the scheme. It returns host:port
// entries without duplicates, with IPv6 hosts in brackets.
func ParseAddresses(list string) ([]string, error) {
	if strings.Contains(list, "@") { // the error must not repeat a password
		return nil, errors.New("a broker list cannot contain a user name or password; use ClientUser")
	}
	rest := list
	if i := strings.Index(list, "://"); i >= 0 {
		if s := Scheme(list); s != SchemePlain && s != SchemeTLS {
			return nil, fmt.Errorf("broker list %q has an unknown scheme; use mq://, mqs:// for TLS, or no scheme",
				list)
		}
		rest = strings.TrimSuffix(list[i+3:], "/")
	}
	var addresses []string
	for part := range strings.SplitSeq(rest, ",") {
		address, err := parseAddress(strings.TrimSpace(part))
		if err != nil {
			return nil, fmt.Errorf("broker list %q: %w", list, err)
		}
		if !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses, nil
}

// parseAddress reads host, host:port, [ipv6], [ipv6]:port or a bare ipv6.
func parseAddress(s string) (string, error) {
	if s == "" {
		return "", fmt.Errorf("an address is empty; use host:port,host:port")
	}
	bare := s
	if strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
		bare = s[1 : len(s)-1]
	}
	// A zone may hold anything: "::1%eth0]:1" is one address for netip.
	if ip, err := netip.ParseAddr(bare); err == nil && !strings.ContainsAny(bare, hostNever) {
		return net.JoinHostPort(ip.String(), strconv.Itoa(PortDefault)), nil
	}
	host, portText := s, strconv.Itoa(PortDefault)
	if strings.Contains(s, ":") {
		var err error
		if host, portText, err = net.SplitHostPort(s); err != nil {
			return "", fmt.Errorf("invalid address %q; use host:port, or [::1]:9090 for IPv6", s)
		}
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || port == 0 {
		return "", fmt.Errorf("address %q: port %q must be a number from 1 to 65535", s, portText)
	}
	if host == "" || strings.ContainsAny(host, hostNever) {
		return "", fmt.Errorf("address %q: the host name is empty or contains invalid characters",
			s)
	}
	return net.JoinHostPort(host, strconv.FormatUint(port, 10)), nil
}
