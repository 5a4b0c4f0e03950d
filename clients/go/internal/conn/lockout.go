package conn

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// lockoutGrace gives an operator time to undo a mistaken change of a password.
const lockoutGrace = 30 * time.Second

// ErrLockedOut marks an UNAUTHENTICATED error as permanent.
var ErrLockedOut = errors.New("the credentials can't become valid again")

// Lockout tracks how long the brokers have called a client's fixed credentials invalid. It is nil if the
// credentials can change.
type Lockout struct {
	mu    sync.Mutex
	since time.Time // zero unless the last verdict was that they are invalid
}

// note records the result of a login, and returns its error, marked with ErrLockedOut once the grace period is over.
func (l *Lockout) note(err error) error {
	if l == nil || err != nil && !errors.Is(err, proto.CodeUnauthenticated) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch rejection, _ := errors.AsType[*proto.Error](err); {
	case rejection == nil || !rejection.CredentialsInvalid:
		l.since = time.Time{}
	case l.since.IsZero():
		l.since = time.Now()
	case time.Since(l.since) >= lockoutGrace:
		return Reword(fmt.Sprintf("%v; the broker has rejected it for %v", err, lockoutGrace), err, ErrLockedOut)
	}
	return err
}
