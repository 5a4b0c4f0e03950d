package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// The first import deletes the destination's own delayed messages and cron schedules. If the source lacks one, it has
// either ended there or was never copied there, and the source's schedule topic doesn't show which. A promotion therefore
// records what it has copied. Without that record, nothing counts as copied.

const (
	// copiedField begins the record, which is the last field of keyPromoted.
	copiedField = ",scheduled="
	// recordTimeMax limits how long an unavailable schedule topic can delay a failover.
	recordTimeMax = 5 * time.Second
)

var errOwnScheduled = permanent{errors.New("this site has delayed messages or cron schedules that may never have been copied to the source, " +
	"so the mirror keeps them and copies none from the source; create those that you need at the source (see pulsectl scheduled list and cron list), " +
	"and then run the mirror once with --discard-scheduled")}

// copiedScheduled is what a topic had copied when it was promoted.
type copiedScheduled struct {
	end       int64  // it had the messages below this offset
	schedules string // see digestOf
}

// splitPromoted returns the two parts of a value of keyPromoted.
func splitPromoted(value string) (ends string, copied copiedScheduled) {
	ends, record, _ := strings.Cut(value, copiedField)
	end, schedules, _ := strings.Cut(record, ":")
	return ends, copiedScheduled{number(end), schedules}
}

// recordCopied returns the field that a promotion appends to keyPromoted. It is empty if the topic has nothing to record,
// and also after an error, because a failover must not depend on it.
func (m *Mirror) recordCopied(ctx context.Context, name string) string {
	ctx, cancel := context.WithTimeout(ctx, recordTimeMax)
	defer cancel()
	here, err := m.scheduledAtDestination(ctx, &topic{name: name})
	if err != nil || here.Copy.FromOffset == 0 && len(here.Schedules) == 0 {
		return ""
	}
	return fmt.Sprintf("%s%d:%s", copiedField, here.Copy.FromOffset, digestOf(here))
}

// digestOf identifies a topic's cron schedules.
func digestOf(summary *proto.ExportScheduledResponse) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(maps.Values(schedulesByName(summary))), "")))
	return fmt.Sprintf("%x", sum[:8])
}

// protectOwn fails if the first import from a source's schedule topic could delete the only copy of anything.
func (r *stateReader) protectOwn(ctx context.Context, t *topic, at location) error {
	if t.scheduled.replaceable {
		return nil
	}
	here, err := r.scheduledAtDestination(ctx, t)
	if err != nil {
		return err
	}
	source, err := summaryOf(ctx, r.atSource(at))
	if err == nil {
		err = r.checkOwn(ctx, t, here, source)
	}
	t.scheduled.replaceable = err == nil
	return err
}

// checkOwn returns errOwnScheduled if the destination has anything that the source may never have had. It makes the
// result the topic's problem.
func (m *Mirror) checkOwn(ctx context.Context, t *topic, here, source *proto.ExportScheduledResponse) error {
	uncopied, err := m.hasUncopied(ctx, t, here, source)
	if err != nil {
		return err
	}
	if uncopied {
		err = errOwnScheduled
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t.ownScheduled = err
	return err
}

func (m *Mirror) hasUncopied(ctx context.Context, t *topic, here, source *proto.ExportScheduledResponse) (bool, error) {
	if m.options.DiscardScheduled || here.Copy.BelowOffset > 0 { // the destination's messages are copies
		return false, nil
	}
	role := m.roleOf(t.name)
	copied := role.copied
	for s := (proto.ScheduledSelection{FromOffset: max(0, copied.end), BelowOffset: here.EndOffset}); s.FromOffset < s.BelowOffset; {
		page, err := exportScheduled(ctx, m.scheduleTopicOf(t), s, true)
		if err != nil || len(page.Positions) > 0 {
			return err == nil, err
		}
		if s.After = page.Last; !page.More {
			break
		}
	}
	onlyHere, atSource := schedulesByName(here), schedulesByName(source)
	maps.DeleteFunc(onlyHere, func(name, schedule string) bool {
		// An unused topic's schedule is updated from the source, as its settings are. A failback could undo a change.
		return atSource[name] == schedule || atSource[name] != "" && !role.returning
	})
	if len(onlyHere) == 0 || digestOf(here) == copied.schedules {
		return false, nil
	}
	standby, err := m.isStandby(ctx, t)
	return err == nil && !standby, err
}

// isStandby reports whether the destination's schedule topic is a copy. Its summary shows that only once it has copied
// a message. An empty cancellation changes nothing and always fails, but a standby gives another reason.
func (m *Mirror) isStandby(ctx context.Context, t *topic) (bool, error) {
	err := m.scheduleTopicOf(t).Call(ctx, func(id pulsemq.TopicID) proto.Message {
		return &proto.CancelScheduledRequest{TopicID: id}
	}, new(proto.CancelScheduledResponse))
	if code, _ := proto.CodeOf(err); code != proto.CodeInvalidRequest {
		return false, err
	}
	return strings.Contains(err.Error(), "read-only mirror"), nil
}
