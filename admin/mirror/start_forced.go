package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// startOwnGroups is startGroups for a forced promotion, which must find the topics' readers without the source. Those
// are the consumer groups that have an offset in a topic, or that its demotion has stopped. A held group without any
// offset may read any topic. The broker lists such a group once one of its consumers has tried to join.
func (m *Mirror) startOwnGroups(ctx context.Context, topics []TopicStatus, wait time.Duration) error {
	described := make([]*pulsemq.TopicDescription, len(topics))
	names := make([]string, len(topics))
	for i, t := range topics {
		described[i], names[i] = &pulsemq.TopicDescription{Name: t.Topic}, t.Topic
	}
	if err := m.describeAll(ctx, described); err != nil {
		return err
	}
	readers, released := map[string]map[string][]uint32{}, map[string][]string{}
	listing, cancel := m.request(ctx)
	defer cancel()
	err := m.eachOwnGroup(listing, func(g pulsemq.GroupListing) error {
		if g.Kind == pulsemq.GroupQueue {
			return nil
		}
		offsets, err := m.admin.GroupOffsetsIn(listing, g.Group, "")
		reading := map[string][]uint32{}
		for _, d := range described {
			hasOffset := slices.ContainsFunc(offsets, func(o pulsemq.GroupOffset) bool { return o.Topic == d.Name })
			if hasOffset || isDemoted(d) && slices.Contains(heldIn(d), g.Group) {
				for number := range d.Partitions {
					reading[d.Name] = append(reading[d.Name], uint32(number))
				}
			}
		}
		if len(reading) > 0 {
			readers[g.Group] = reading
		} else if err == nil && len(offsets) == 0 {
			for _, d := range described {
				if holdsNow(d, g.Group) || isDemoted(d) && g.Members == 0 { // see addUncommittedGroups
					released[d.Name] = append(released[d.Name], g.Group)
				}
			}
		}
		return err
	})
	return errors.Join(err, m.startReaders(ctx, names, readers, released, wait))
}
