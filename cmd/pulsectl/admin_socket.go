package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// The admin socket gives access to one node. The other nodes treat pulsectl like any client, so they can
// reject it in the middle of a command. Most commands then print a warning and continue.

var errOtherNodes = errors.New("the admin socket gives access to this node only")

func (s *session) overSocket() bool { return strings.HasPrefix(s.brokers, "unix:") }

// untilRejected runs a command. It ends a check of the cluster if another node rejects pulsectl.
func (s *session) untilRejected(cmd *cobra.Command, run func() error) error {
	if !s.overSocket() || !checksCluster(cmd) {
		return run()
	}
	outer := cmd.Context()
	defer cmd.SetContext(outer)
	ctx, abort := context.WithCancelCause(outer)
	defer abort(nil)
	s.abort = abort
	cmd.SetContext(ctx)
	err := run()
	if cause := context.Cause(ctx); errors.Is(cause, errOtherNodes) {
		return cause
	}
	return err
}

// checksCluster reports whether a command gives a verdict that would be wrong without the other nodes.
func checksCluster(cmd *cobra.Command) bool {
	switch strings.TrimPrefix(cmd.CommandPath(), "pulsectl ") {
	case "health", "cluster health", "cluster can-stop", "upgrade check", "upgrade next":
		return true
	}
	return false
}

// watchOtherNodes reports a rejected connection. The client calls it before the request fails.
func (s *session) watchOtherNodes(e pulsemq.ConnectionEvent) {
	if e.Kind != pulsemq.ConnectionFailed || !rejectsClient(e.Err) {
		return
	}
	var reason string
	switch {
	case !errors.Is(e.Err, pulsemq.ErrHandshakeRequired):
		reason = s.formatError(s.explainConnect(e.Err))
	case s.login.Encrypts(s.brokers): // a TLS file is unusable
		reason = e.Err.Error()
	case s.login.TokenFile != "":
		reason = "A token is sent to other nodes only over TLS. Use --ca, or --user with --secret-file."
	default:
		reason = "TLS is required. Use --ca, or --brokers mqs://" + e.Address + "."
	}
	s.reportRejection(e.NodeID, e.Address, reason)
}

// reportDenials reports a node that appears to be down only because the user lacks a permission there.
func (s *session) reportDenials(nodes []pulsemq.Node) {
	for _, n := range nodes {
		if s.overSocket() && errors.Is(n.Err, pulsemq.ErrNotAllowed) {
			s.reportRejection(n.ID, n.Address, s.formatError(n.Err))
		}
	}
}

// reportRejection ends the command or prints a warning, for the first rejection only.
func (s *session) reportRejection(node uint32, address, reason string) {
	s.rejection.Do(func() {
		err := fmt.Errorf("%w, and the command also uses node %d at %s: %s", errOtherNodes, node, address, reason)
		if s.abort != nil {
			s.abort(err)
		} else {
			fmt.Fprintf(s.err, "warning: %v\n", err)
		}
	})
}

// rejectsClient reports whether a connection failed because of its credentials or TLS settings.
func rejectsClient(err error) bool {
	_, plaintext := errors.AsType[tls.RecordHeaderError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	op, _ := errors.AsType[*net.OpError](err)
	tlsAlert := op != nil && op.Op == "remote error"
	return plaintext || untrusted || tlsAlert || errors.Is(err, pulsemq.ErrUnauthenticated) ||
		errors.Is(err, pulsemq.ErrHandshakeRequired) || errors.Is(err, pulsemq.ErrPlaintextToken)
}
