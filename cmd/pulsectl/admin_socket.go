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
// reject it in the middle of a command. The command must not report them as down, or wait for them.

var errOtherNodes = errors.New("the admin socket gives access to this node only")

func (s *session) overSocket() bool { return strings.HasPrefix(s.brokers, "unix:") }

// untilRejected runs a command, and ends it if another node rejects pulsectl.
func (s *session) untilRejected(cmd *cobra.Command, run func() error) error {
	if !s.overSocket() || worksWithOneNode(cmd) {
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

// worksWithOneNode reports whether a command is useful without the other nodes, although it asks them for
// details. A rejection is then only a warning.
func worksWithOneNode(cmd *cobra.Command) bool {
	switch strings.TrimPrefix(cmd.CommandPath(), "pulsectl ") {
	case "topic list", "topic describe", "events", "connections", "console":
		return true
	}
	noWait, _ := cmd.Flags().GetBool("no-wait")
	for cmd.GroupID == "" && cmd.HasParent() {
		cmd = cmd.Parent()
	}
	return noWait || cmd.GroupID == securitySection
}

// watchOtherNodes handles the first rejection. The client calls it before the request fails.
func (s *session) watchOtherNodes(e pulsemq.ConnectionEvent) {
	if e.Kind != pulsemq.ConnectionFailed || !rejectsClient(e.Err) {
		return
	}
	s.rejection.Do(func() {
		reason := s.formatError(s.explainConnect(e.Err))
		if errors.Is(e.Err, pulsemq.ErrHandshakeRequired) {
			reason = "TLS is required. Use --ca, or --brokers mqs://" + e.Address + "."
		}
		err := fmt.Errorf("%w, and the command also uses node %d at %s: %s", errOtherNodes, e.NodeID, e.Address, reason)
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
		errors.Is(err, pulsemq.ErrHandshakeRequired)
}
