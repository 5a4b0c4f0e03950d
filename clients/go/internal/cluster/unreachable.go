package cluster

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// ErrUnreachable means that no connection could be made.
var ErrUnreachable = errors.New("pulsemq: no broker could be reached")

// unreachableError is an ErrUnreachable whose text says which node failed and why.
type unreachableError struct {
	node  uint32 // 0 for a seed
	cause error
	hint  string // what to check; may be empty
}

func (e *unreachableError) Unwrap() []error { return []error{ErrUnreachable, e.cause} }

func (e *unreachableError) Error() string {
	switch {
	case conn.IsRejected(e.cause):
		return fmt.Sprintf("pulsemq: %v", e.cause)
	case e.node == 0:
		return fmt.Sprintf("%v: %v", ErrUnreachable, e.cause)
	case e.hint == "" && errors.Is(e.cause, syscall.ECONNREFUSED):
		return fmt.Sprintf("pulsemq: node %d is down (%v)", e.node, e.cause)
	}
	return fmt.Sprintf("pulsemq: node %d is unreachable (%v)%s", e.node, e.cause, e.hint)
}

// unreachable returns the error for a failed attempt to connect to the link's node.
func (l *Link) unreachable(cause error) error {
	e := &unreachableError{node: l.node, cause: cause}
	if l.cluster.misadvertised(l.node, cause) {
		e.hint = "; if it is running, set its network.advertised-host and network.advertised-port to an address that clients can reach (for a named listener, listeners.NAME.advertised-host and advertised-port)"
	}
	return e
}

// misadvertised reports whether a wrong advertised address is a likely reason for cause.
func (c *Cluster) misadvertised(node uint32, cause error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, known := c.brokers[node]
	if !known || c.responded[node] != "" || errors.As(cause, &x509.UnknownAuthorityError{}) {
		return false
	}
	if _, unresolved := errors.AsType[*net.DNSError](cause); unresolved {
		return true
	}
	if errors.Is(cause, syscall.ECONNREFUSED) && !loopback(b.Host) {
		return false // The host is there, and nothing listens on it.
	}
	// If another node is reachable at its advertised address, the cluster is configured correctly.
	for other, address := range c.responded {
		host, port, _ := net.SplitHostPort(address)
		if b := c.brokers[other]; port == strconv.Itoa(int(b.Port)) &&
			(host == b.Host || loopback(host) && loopback(b.Host)) {
			return false
		}
	}
	return true
}

func loopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// allFailed combines the errors of several links. Its text states each cause once. Rejected
// credentials or certificates are stated alone, because every node would reject them.
func allFailed(errs []error) error {
	if len(errs) == 0 {
		return nil
	}
	var causes []string
	for _, err := range errs {
		if conn.IsRejected(err) {
			return conn.Reword(err.Error(), errs...)
		}
		if u, ok := errors.AsType[*unreachableError](err); ok {
			causes = append(causes, u.cause.Error())
		}
	}
	if len(causes) == 0 {
		return conn.Reword(errs[0].Error(), errs...)
	}
	slices.Sort(causes)
	return conn.Reword(fmt.Sprintf("%v: %s", ErrUnreachable,
		strings.Join(slices.Compact(causes), "; ")), errs...)
}

// gaveUp returns the error for a wait that its context ended, with the last failure first.
func gaveUp(ctxErr, last error) error {
	return conn.Reword(fmt.Sprintf("%v: %v", last, ctxErr), ctxErr, last)
}
