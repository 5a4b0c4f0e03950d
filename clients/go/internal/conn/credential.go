package conn

import (
	"context"
	"fmt"
	"sync/atomic"
)

// CredentialError means that the application's token or password function failed or hung, so no
// broker is at fault.
type CredentialError struct{ cause error }

func (e *CredentialError) Error() string { return e.cause.Error() }
func (e *CredentialError) Unwrap() error { return e.cause }

// CredentialWait records that a connection attempt is waiting for the application's function. A caller
// whose deadline comes before the attempt's can then report the real cause.
type CredentialWait struct {
	timeout atomic.Pointer[CredentialError]
}

type credentialWaitKey struct{}

// Track returns the context for the attempt.
func (w *CredentialWait) Track(ctx context.Context) context.Context {
	return context.WithValue(ctx, credentialWaitKey{}, w)
}

// Err returns an error that names the function if it was called and has not returned a credential.
func (w *CredentialWait) Err() error {
	if e := w.timeout.Load(); e != nil {
		return e
	}
	return nil
}

// Interruptible stops waiting for a credential when the context ends, even if get ignores the context.
// Otherwise, one call that hangs would block all later attempts to connect.
func Interruptible(kind string, get func(context.Context) (string, error)) func(context.Context) (string, error) {
	timeout := &CredentialError{fmt.Errorf("the %s function did not return in time", kind)}
	return func(ctx context.Context) (string, error) {
		wait, tracked := ctx.Value(credentialWaitKey{}).(*CredentialWait)
		if !tracked {
			wait = new(CredentialWait)
		}
		wait.timeout.Store(timeout)
		var text string
		var err error
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			text, err = get(ctx)
		}()
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("%w: %w", timeout, ctx.Err())
		case <-returned:
		}
		if err != nil {
			return "", &CredentialError{err}
		}
		wait.timeout.Store(nil)
		return text, nil
	}
}
