package pulsemq

import (
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// resumeBackoff is the backoff for a partition that a temporary error has stopped.
var resumeBackoff = conn.Backoff{Min: 2 * time.Second, Max: 10 * time.Second}

// temporary reports whether an error's cause can end without a change to the application. That includes
// every failure of a connection, whatever its code.
func temporary(err error) bool {
	if errors.Is(err, conn.ErrLockedOut) || errors.Is(err, ErrPlaintextToken) {
		return false
	}
	code, coded := proto.CodeOf(err)
	return coded && code.IsTemporary() || Retriable(err) ||
		errors.Is(err, ErrUnreachable) || errors.Is(err, ErrDisconnected)
}

// awaitsCredentials reports whether err rejects credentials whose source has worked before, and may provide
// valid ones again. Consumers and workers treat that like a lost connection.
func (c *Client) awaitsCredentials(err error) bool {
	s := &c.config.security
	return errors.Is(err, ErrUnauthenticated) && !errors.Is(err, conn.ErrLockedOut) &&
		(s.renewable || s.certFile != "") && c.cluster.ID() != ""
}

// stopIfLockedOut ends a plain consumer whose credentials can't become valid again, and reports whether it did. A
// group's member gets the same error for its heartbeats. The caller must hold the lock.
func (p *part) stopIfLockedOut(err error) bool {
	k := p.consumer
	if k.group != "" || !errors.Is(err, conn.ErrLockedOut) {
		return false
	}
	if k.fatal == nil {
		k.fatal = err
		k.client.config.warn("pulsemq: a consumer has stopped", "topic", p.topic, "error", err)
	}
	p.stopped = true
	k.some.fire()
	return true
}

// recovery says what happens to a partition after an error has stopped it.
type recovery uint8

const (
	recoveryBySeek       recovery = iota // the application decides where to continue
	recoveryByRetry                      // the error is temporary
	recoveryByAssignment                 // a group's topic was deleted
	recoveryNone                         // the member ends
)

// recoveryFrom classifies the error that has stopped a partition of a plain consumer or of a member.
func recoveryFrom(err error, member bool) recovery {
	switch code, _ := proto.CodeOf(err); {
	case temporary(err):
		return recoveryByRetry
	case !member, code == ErrOffsetOutOfRange, code == ErrCorruptRecord, errors.Is(err, ErrClosed):
		return recoveryBySeek
	case code == ErrUnknownTopic, code == ErrInvalidPartition:
		return recoveryByAssignment
	}
	return recoveryNone
}

// causeWithRecovery is the cause of a PartitionError whose recovery doesn't follow from the cause alone.
// PartitionError can't have an unexported field for it, because that would break unkeyed literals.
type causeWithRecovery struct {
	error
	recovery recovery
}

func (c *causeWithRecovery) Unwrap() error { return c.error }

func (e *PartitionError) recovery() recovery {
	if cause, ok := errors.AsType[*causeWithRecovery](e.Err); ok {
		return cause.recovery
	}
	return recoveryFrom(e.Err, false)
}

func (e *PartitionError) setRecovery(how recovery) {
	if e.Stopped && e.recovery() != how {
		e.Err = &causeWithRecovery{e.Err, how}
	}
}

// interruption tracks the temporary errors of a partition since it last worked.
type interruption struct {
	code     proto.Code // of the last error
	failures int
	// accepted is when a broker accepted the partition again. That is no proof that it works, because an
	// error may follow in a push.
	accepted time.Time
}

// active reports whether the partition is stopped.
func (i *interruption) active() bool { return i.failures > 0 && i.accepted.IsZero() }

// fail records an error. It returns the time of the next attempt, and whether to report the error.
func (i *interruption) fail(err error) (retryAt time.Time, report bool) {
	now := time.Now()
	if !i.accepted.IsZero() && now.Sub(i.accepted) > resumeBackoff.Min {
		*i = interruption{}
	}
	code, _ := proto.CodeOf(err)
	report = code != i.code
	*i = interruption{code: code, failures: i.failures + 1}
	return now.Add(resumeBackoff.After(i.failures)), report
}
