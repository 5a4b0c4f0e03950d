package pulsemq

import (
	"fmt"
	"runtime/debug"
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
		*err = fmt.Errorf("panic: %v", cause)
	}
}
