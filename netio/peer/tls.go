package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
)

// With TLS, both ends present a certificate from the cluster's own CA. It names a node rather than
// a host, because addresses change and it is the node ID that must be authenticated.

const handshakeTimeout = 5 * time.Second

// handshaker runs a node's TLS handshakes. Any goroutine may use it.
type handshaker struct {
	store  *secure.Store // this node's certificate and the cluster's CA
	log    *slog.Logger
	logged atomic.Int64 // the minute of the last warning
}

// connTLS is the TLS state of one connection.
type connTLS struct {
	*secure.Conn
	node   core.NodeID
	chains secure.Chains
	trust  *secure.Set // the set that last verified chains
}

// AnyNode is the node ID that stands for a certificate shared by all nodes. The pods of a
// Kubernetes StatefulSet have to share one.
const AnyNode core.NodeID = 0

// NodeOf returns the node that a certificate is for. Its common name is node-ID, or node-* for
// AnyNode.
func NodeOf(c *x509.Certificate) (core.NodeID, error) {
	if c.Subject.CommonName == "node-*" {
		return AnyNode, nil
	}
	number, ok := strings.CutPrefix(c.Subject.CommonName, "node-")
	id, err := strconv.ParseUint(number, 10, 32)
	if !ok || err != nil || id == 0 {
		return 0, fmt.Errorf("the certificate is for %s, but a node's common name must be node-ID or node-*",
			core.Quote(c.Subject.CommonName))
	}
	return core.NodeID(id), nil
}

// errPlaintext is the result of a handshake with a node that does not use TLS.
var errPlaintext = errors.New("the other node does not use TLS: set cluster.cert-file on all nodes, and cluster.tls-mode=optional until all have it")

// expected reports whether an accepted connection needs a handshake. h is nil without TLS.
func (h *handshaker) expected(ctx context.Context, socket *net.TCPConn) (bool, error) {
	if h == nil || !h.store.Optional() {
		return h != nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	return secure.StartsHandshake(ctx, socket)
}

// handshake wraps a socket in TLS. On failure, it closes the socket.
func (h *handshaker) handshake(ctx context.Context, socket net.Conn, c *conn) (err error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	t := &connTLS{trust: h.store.Current()}
	config, side := t.trust.Server.Clone(), secure.Accept
	config.VerifyConnection = t.verify
	if c.link != nil {
		config.InsecureSkipVerify, side = true, secure.Connect // t.verify checks all but the host
	}
	if t.Conn, err = side(ctx, socket, config); err == nil {
		c.tls = t
		return nil
	}
	socket.Close()
	if secure.IsPlaintext(err) {
		if err = errPlaintext; h.store.Optional() {
			return err
		}
	}
	if minute := time.Now().Unix() / 60; err != io.EOF && !errors.Is(err, context.Canceled) &&
		h.logged.Swap(minute) != minute {
		h.log.Warn("a TLS handshake between nodes failed", "remote", c.remote, "error", err)
	}
	return err
}

func (t *connTLS) verify(state tls.ConnectionState) (err error) {
	if t.chains, err = secure.Verify(state.PeerCertificates, t.trust.Server.ClientCAs,
		""); err != nil {
		return err
	}
	if !t.trust.Trusts(t.chains) {
		return errors.New("the certificate is revoked")
	}
	t.node, err = NodeOf(state.PeerCertificates[0])
	return err
}

// checkTrust closes the connection and returns false if the certificates were reloaded and the
// peer's is no longer trusted.
func (c *conn) checkTrust() bool {
	t := c.tls
	if newest := c.loop.options.TLS.store.Current(); newest != t.trust {
		if t.trust = newest; !newest.Trusts(t.chains) {
			c.session.Close(&link.Rejection{Reason: link.ReasonNode,
				Text: fmt.Sprintf("the certificate of node %d is no longer trusted", t.node)})
			return false
		}
	}
	return true
}

// decrypt handles incoming data on a TLS connection.
func (c *conn) decrypt(b []byte) {
	if c.checkTrust() && c.tls.Decrypt(b, c.session) != nil {
		c.Close()
	}
}
