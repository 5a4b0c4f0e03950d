package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cmd/internal/credentials"
)

// usageError is an invalid invocation, regardless of the broker's state.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// formatError formats an error for the command line. It removes the client library's references to
// itself and its API, which mean nothing to a CLI user.
func (s *session) formatError(err error) string {
	var p *pulsemq.PartitionError
	if errors.As(err, &p) {
		err = fmt.Errorf("topic %q partition %d: %w", p.Topic, p.Partition, p.Err)
		if p.Stopped && errors.Is(err, pulsemq.ErrCorruptRecord) {
			err = fmt.Errorf("%w; use --from %d or --skip-damaged to skip the corrupt messages", err, p.Next)
		}
	}
	text := credentials.NameFlags(strings.ReplaceAll(err.Error(), "pulsemq: ", ""))
	if errors.Is(err, context.Canceled) {
		return strings.ReplaceAll(text, context.Canceled.Error(), "interrupted")
	}
	if errors.Is(err, context.DeadlineExceeded) {
		late := context.DeadlineExceeded.Error()
		text = strings.TrimSuffix(strings.TrimPrefix(text, late+": "), ": "+late)
		if text == late {
			text = "no response"
		}
		return fmt.Sprintf("%s; gave up after %v (--timeout)", text, s.timeout)
	}
	return text
}

// rewordedError replaces an error's text and keeps its chain for errors.Is and errors.As.
type rewordedError struct {
	text  string
	cause error
}

func (e rewordedError) Error() string { return e.text }
func (e rewordedError) Unwrap() error { return e.cause }

// explainConnect reduces a failure to connect to its innermost cause. The client library reports
// one failure per bootstrap broker, and does not know which flags would fix it.
func (s *session) explainConnect(err error) error {
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	text := operate.DialFailure(err)
	switch {
	case errors.Is(err, pulsemq.ErrUnauthenticated):
		text = s.authenticationFailure()
	case untrusted:
		text = "The broker's certificate is signed by an unknown CA. Use --ca to trust that CA."
	case text == "" || !errors.Is(err, context.DeadlineExceeded):
		// Only a timeout means that no broker gave a better reason than the failed dial.
		return err
	}
	return rewordedError{text, err}
}

func (s *session) authenticationFailure() string {
	switch {
	case s.login.User != "":
		return "Wrong user name or password."
	case s.login.TokenFile != "":
		return "The broker rejected the token. Its audit log has the reason."
	case s.login.Cert != "":
		return "The broker did not accept the client certificate."
	}
	return "Authentication is required. Use --user with --secret-file, or --token-file, or --cert."
}

// flagFault replaces the error of an integer flag with a description of the values the flag accepts.
func flagFault(cmd *cobra.Command, err error) error {
	// The flags of a misspelled subcommand are unknown too, but the subcommand is the cause.
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return unknownCommand(cmd, args[0])
	}
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return usageError{err}
	}
	kind := strings.TrimRight(invalid.GetFlag().Value.Type(), "0123456789")
	if kind != "int" && kind != "uint" {
		return usageError{err}
	}
	wants := "a whole number"
	if kind == "uint" {
		wants += ", 0 or more"
	}
	// pflag gives the same reason for a number that is out of range as for any other text.
	if n, ok := new(big.Int).SetString(invalid.GetValue(), 0); ok && n.Sign() > 0 {
		wants = "a smaller number"
	}
	return usagef("%smust be %s", strings.TrimSuffix(err.Error(), invalid.Unwrap().Error()), wants)
}

// oneArgument requires exactly one argument, called name in the usage text.
func oneArgument(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 0:
			return usagef("%s requires the argument %s", cmd.CommandPath(), name)
		case len(args) > 1:
			return usagef("%s takes one %s, but got %d arguments: %q", cmd.CommandPath(), name, len(args),
				args)
		}
		return nil
	}
}

// noArgument accepts only a subcommand or no arguments.
func noArgument(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if !cmd.HasSubCommands() {
		return usagef("%s takes no arguments, but got %q", cmd.CommandPath(), args)
	}
	return unknownCommand(cmd, args[0])
}
