package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A takeover waits until no consumer of a held group has a partition of the topic, because it would read the first copied
// messages. Most consumers give up their partitions within a session timeout, but those with Kafka's classic protocol never do.
// If they are only waiting for a first message, the mirror removes them. They may keep fetching for another session timeout.

// heldReader is a held group that has partitions of a demoted topic.
type heldReader struct{ group, topic string }

// awaitHeldConsumers fails while a consumer of a held group may be reading a topic. The next round tries again.
func (m *Mirror) awaitHeldConsumers(ctx context.Context, t *pulsemq.TopicDescription) (failure error) {
	readers, err := m.heldReaders(ctx, t)
	if err != nil {
		return err
	}
	for group, d := range readers {
		failure = cmp.Or(m.removeIfWaiting(ctx, d, t.Name), failure,
			fmt.Errorf("group %s is still reading the topic here; %s", core.Quote(group), stillReadingAdvice))
	}
	for key := range m.readingSince.Range {
		if r := key.(heldReader); r.topic == t.Name && readers[r.group] == nil {
			m.readingSince.Delete(key)
		}
	}
	// This comes last, because the check of another topic may have just removed the consumers.
	for group, end := range m.removedUntil.Range {
		if failure == nil && holdsNow(t, group.(string)) && time.Now().Before(end.(time.Time)) {
			failure = delayError(end.(time.Time), group.(string))
		}
	}
	return failure
}

// heldReaders returns the consumer groups that have partitions of a topic that holds them.
func (m *Mirror) heldReaders(ctx context.Context, t *pulsemq.TopicDescription) (map[string]*pulsemq.GroupDescription, error) {
	readers := map[string]*pulsemq.GroupDescription{}
	for _, group := range m.activeHere() {
		if !holdsNow(t, group) {
			continue
		}
		d, err := m.admin.DescribeGroup(ctx, group)
		if err != nil && !errors.Is(err, pulsemq.ErrUnknownGroup) {
			return nil, err
		}
		if slices.Contains(topicsOf(&d), t.Name) {
			readers[group] = &d
		}
	}
	return readers, nil
}

func delayError(until time.Time, group string) error {
	return fmt.Errorf("copying starts at %s, because the held group %s may be reading here until its session timeout",
		until.UTC().Format(time.RFC3339), core.Quote(group))
}

// removeIfWaiting removes a group's consumers if they have kept a topic for a session timeout, and have never had a message.
func (m *Mirror) removeIfWaiting(ctx context.Context, d *pulsemq.GroupDescription, topic string) error {
	var session time.Duration
	for _, member := range d.Members {
		session = max(session, member.SessionTimeout)
	}
	since, _ := m.readingSince.LoadOrStore(heldReader{d.Group, topic}, time.Now())
	reading := time.Since(since.(time.Time))
	if reading < session/2 {
		return nil
	}
	if waiting, err := m.onlyWaits(ctx, d); !waiting {
		return err
	}
	m.removedUntil.Store(d.Group, time.Now().Add(session)) // this is early, because another mirror may remove them first
	if reading < session {
		return nil
	}
	m.options.Log.Info("removing the consumers of a held group that are waiting for an empty topic", "topic", topic, "group", d.Group)
	return m.admin.ForceGroupOffsets(ctx, d.Group, nil)
}

// onlyWaits reports whether each of a group's topics holds it and has never had a message.
func (m *Mirror) onlyWaits(ctx context.Context, g *pulsemq.GroupDescription) (bool, error) {
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topicsOf(g)))) {
		d, err := m.admin.DescribeTopic(ctx, topic)
		if err != nil || !holdsNow(&d, g.Group) {
			return false, err
		}
		if unused, err := m.isUnused(ctx, &d); !unused {
			return false, err
		}
	}
	return true, nil
}
