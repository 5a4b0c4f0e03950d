package cluster

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// ErrUnreachable means that no connection could be made.
var ErrUnreachable = errors.New("pulsemq: no broker could be reached")

// unreachableError is an ErrUnreachable whose text says which node failed and why.
type unreachableError struct {
	node  uint32 // 0 for a seed
	cause error
	// unproven is true if the node has never responded, so its advertised address may be wrong.
	unproven bool
}

func (e *unreachableError) Unwrap() []error { return []error{ErrUnreachable, e.cause} }

func (e *unreachableError) Error() string {
	switch {
	case affectsEveryNode(e.cause):
		return fmt.Sprintf("pulsemq: %v", e.cause)
	case e.node == 0:
		return fmt.Sprintf("%v: %v", ErrUnreachable, e.cause)
	case e.unproven:
		return fmt.Sprintf("pulsemq: node %d is down (%v) or advertises the wrong address; check its network.advertised-host and network.advertised-port (or listeners.NAME.*)",
			e.node, e.cause)
	case errors.Is(e.cause, syscall.ECONNREFUSED):
		return fmt.Sprintf("pulsemq: node %d is down (%v)", e.node, e.cause)
	}
	return fmt.Sprintf("pulsemq: node %d is unreachable (%v)", e.node, e.cause)
}

// affectsEveryNode reports whether credentials or certificates were rejected, or could not be obtained.
func affectsEveryNode(err error) bool {
	_, noCredential := errors.AsType[*conn.CredentialError](err)
	return noCredential || conn.IsRejected(err)
}

// unreachable returns the error for a failed attempt to connect to the link's node.
func (l *Link) unreachable(cause error) error {
	_, responded, err := l.cluster.addresses(l.node)
	_, refused := errors.AsType[*proto.Error](cause)
	return &unreachableError{node: l.node, cause: cause,
		unproven: err == nil && responded == "" && !refused && !errors.As(cause, &x509.UnknownAuthorityError{})}
}

// allFailed combines the errors of several links. Its text states each cause once. A cause that
// affects every node is stated alone.
func allFailed(errs []error) error {
	if len(errs) == 0 {
		return nil
	}
	var causes []string
	for _, err := range errs {
		if affectsEveryNode(err) {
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
