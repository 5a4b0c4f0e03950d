package pulsemq

import (
	"errors"
	"fmt"
	"path"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// logPanic recovers from a panic in a callback and logs it. It must be deferred directly. The
// callback runs on one of the client's goroutines, where the application cannot recover.
func (c *clientConfig) logPanic(callback string) {
	if cause := recover(); cause != nil {
		c.warn("pulsemq: "+callback+" panicked", "panic", cause, "stack", string(debug.Stack()))
	}
}

// failOnPanic is like logPanic for a job's handler. It also sets *err, so that the job fails.
func (c *clientConfig) failOnPanic(err *error) {
	if cause := recover(); cause != nil {
		c.warn("pulsemq: a job handler panicked", "panic", cause, "stack", string(debug.Stack()))
		*err = &panicError{fmt.Sprint("panic: ", cause), panicStack()}
	}
}

// tryMethods calls the methods of a handler's error that handlerEnded will call. If one panics, as that of a nil
// pointer can, it does so while failOnPanic still applies.
func tryMethods(err error) error {
	if err != nil {
		_, _ = err.Error(), errors.As(err, new(*rejection))
	}
	return err
}

// panicError is the error of a job whose handler has panicked.
type panicError struct{ text, stack string }

func (e *panicError) Error() string { return e.text }

// failureReason returns the reason to nack a job with. The error leaves at least half of the space to
// a stack trace, which is cut after a whole line.
func failureReason(err error) string {
	p, panicked := err.(*panicError)
	if !panicked {
		return err.Error()
	}
	reason := cut(p.text, settleReasonBytesMax/2) + proto.StackTraceSeparator
	for line := range strings.Lines(p.stack) {
		if len(reason)+len(line) > settleReasonBytesMax {
			break
		}
		reason += line
	}
	return reason
}

// panicStack returns a line for each call from the panic up to the handler. It is much shorter than
// debug.Stack.
func panicStack() string {
	var stack strings.Builder
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])]) // skip to the runtime's frames
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); strings.HasSuffix(f.Function, ".(*QueueMessage).process") {
			break
		}
		if !strings.HasPrefix(f.Function, "runtime.") {
			fmt.Fprintf(&stack, "%s (%s:%d)\n", path.Base(f.Function), path.Base(f.File), f.Line)
		}
	}
	return stack.String()
}
