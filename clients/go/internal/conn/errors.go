package conn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
)

// These errors end a request on the client's side. Package pulsemq exports them.
var (
	ErrClosed         = errors.New("pulsemq: closed")
	ErrDisconnected   = errors.New("pulsemq: connection lost")
	ErrRequestTimeout = errors.New("pulsemq: request timed out")
)

// Reword returns an error with the given text that wraps causes without printing them. It lets a
// message lead with the real cause while errors.Is and errors.As still find the whole chain.
func Reword(text string, causes ...error) error { return &reworded{text, causes} }

type reworded struct {
	text   string
	causes []error
}

func (e *reworded) Error() string   { return e.text }
func (e *reworded) Unwrap() []error { return e.causes }

// failedAt describes a failure to connect as its innermost cause followed by the address, such as
// "connection refused at 127.0.0.1:9090".
func failedAt(address string, err error) error {
	var cause string
	dns, _ := errors.AsType[*net.DNSError](err)
	system, _ := errors.AsType[*os.SyscallError](err)
	switch {
	case dns != nil:
		cause = dns.Err
	case system != nil:
		cause = system.Err.Error()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		cause = "connection timed out"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		cause = "connection closed during the handshake"
	default:
		return fmt.Errorf("%w (connecting to %s)", err, address)
	}
	return Reword(cause+" at "+address, err)
}
