package pulsemq

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// activity names background work in the log.
type activity struct{ verb, group, topic string }

// attributes returns the activity's log attributes.
func (a activity) attributes() (list []any) {
	if a.group != "" {
		list = append(list, "group", a.group)
	}
	if a.topic != "" {
		list = append(list, "topic", a.topic)
	}
	return list
}

// waitCause identifies a warning.
type waitCause struct {
	activity
	code proto.Code
}

// waitState records why a partition or member can't work. Its zero value means that it works. Its owner's
// lock guards it.
type waitState struct{ cause *waitCause }

// waitLog logs when work starts to wait for a fault to end, and when it resumes. A topic's partitions
// usually fail together, so they share one warning.
type waitLog struct {
	logger *slog.Logger // nil for the default
	mu     sync.Mutex
	warned map[waitCause]time.Time
}

// failed logs a warning, unless it has just been logged or the work already waits for the same cause.
func (l *waitLog) failed(w *waitState, a activity, err error) {
	code, _ := proto.CodeOf(err)
	cause := waitCause{a, code}
	if w.cause != nil && *w.cause == cause {
		return
	}
	w.cause = &cause
	l.mu.Lock()
	repeated := time.Since(l.warned[cause]) < outageWarnInterval
	if !repeated {
		if len(l.warned) >= waitCausesMax {
			maps.DeleteFunc(l.warned, func(_ waitCause, at time.Time) bool { return time.Since(at) > outageWarnInterval })
		}
		l.warned[cause] = time.Now()
	}
	l.mu.Unlock()
	if !repeated {
		cmp.Or(l.logger, slog.Default()).Warn("pulsemq: "+a.verb+" failed; still trying",
			append(a.attributes(), "error", err)...)
	}
}

// waitCausesMax is the number of warnings above which old ones are forgotten. Work that is closed while it
// waits never resumes, and would keep its entry forever.
const waitCausesMax = 1024

// retrying logs a retriable error once the backoff is at its longest, and rejected credentials immediately.
// It leaves unreachable brokers to watchOutages.
func (l *waitLog) retrying(w *waitState, a activity, err error, longest bool) {
	if conn.IsRejected(err) || longest && err != nil && !errors.Is(err, ErrUnreachable) && !errors.Is(err, ErrClosed) {
		l.failed(w, a, err)
	}
}

// resumed logs the end of a wait, if there was one.
func (l *waitLog) resumed(w *waitState) {
	if w.cause == nil {
		return
	}
	cause := *w.cause
	w.cause = nil
	l.mu.Lock()
	_, warned := l.warned[cause]
	delete(l.warned, cause)
	l.mu.Unlock()
	if warned {
		cmp.Or(l.logger, slog.Default()).Info("pulsemq: "+cause.verb+" resumed", cause.attributes()...)
	}
}
