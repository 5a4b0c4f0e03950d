package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/core"
)

// Exit codes. Scripts rely on them.
const (
	exitOK = iota
	exitFailure
	exitUsage
)

// streams are the standard streams of an invocation.
type streams struct {
	out, err io.Writer
}

// usageError is an invalid invocation, regardless of the broker's state.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// session is the state shared by the commands of one invocation.
type session struct {
	streams
	started bool // the arguments were valid and a command is running
}

// execute runs one invocation and returns its exit code.
func execute(ctx context.Context, s streams, args []string) int {
	call := &session{streams: s}
	root := newRoot(call)
	root.SetArgs(args)
	root.SetOut(s.out)
	root.SetErr(s.err)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitOK
	}
	fmt.Fprintf(s.err, "pulsebench: %v\n", err)
	if usage := (usageError{}); errors.As(err, &usage) || !call.started {
		fmt.Fprintln(s.err, "Add --help after the command to see its usage.")
		return exitUsage
	}
	return exitFailure
}

func newRoot(call *session) *cobra.Command {
	root := &cobra.Command{
		Use:   "pulsebench",
		Short: "Measure a PulseMQ broker's throughput and latency",
		Long: `Pulsebench generates load on a broker, measures it, and reads the log back. Every
acknowledged record must be stored once, in order, at its acknowledged offset and unchanged.

By default it sends prebuilt batches over raw sockets, which uses little CPU. With --sdk it
sends each record through the Go SDK, as an application would.

Exit codes: 0 success, 1 the run or its verification failed, 2 invalid arguments.`,
		Example: `  pulsebench produce --records 1000000 --record-size 256 --partitions 16
  pulsebench produce --rate 100000 --duration 1m --json result.json --hdr result.hgrm
  pulsebench e2e --rate 50000 --batch-records 1
  pulsebench consume --topic pulsebench
  pulsebench sweep --partitions 128 --svg sweep.svg
  pulsebench compare --partitions 128 --durability sync`,
		Version:       core.Version,
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return usagef("a command is required: produce, consume, e2e, sweep, ladder, soak, ceiling, compare or table")
		},
		PersistentPreRun: func(*cobra.Command, []string) { call.started = true },
	}
	root.AddCommand(withLogin(newProduce(call)), withLogin(newConsume(call)),
		withLogin(newEndToEnd(call)), withLogin(newSweep(call)),
		newLadder(call), newSoak(call), newCeiling(call), newCompare(call), newTable(call), newEcho(call), newVersion())
	return root
}
