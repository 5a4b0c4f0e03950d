package conn

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// ErrPlaintextToken means that a connection would expose a bearer token.
var ErrPlaintextToken = errors.New("a bearer token is sent to other hosts only over TLS")

// CheckToken returns an error if a connection to an address would expose the bearer token.
func (o *Options) CheckToken(address string) error {
	if !o.ProtectToken || o.TLS != nil || o.IsSocket(address) || IsLoopback(address) {
		return nil
	}
	return fmt.Errorf("%w; connect to %s with mqs://, or set ClientAllowPlaintextToken", ErrPlaintextToken, address)
}

// IsLoopback reports whether the host in host:port is localhost or a loopback address.
func IsLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}
