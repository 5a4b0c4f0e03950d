package pulsemq

import (
	"context"
	"errors"
	"time"
)

// knownTopics are those that there were when a member of a group was made: who is told to begin at
// the latest record means those, and not what comes later. It is nil when nobody can say what is
// new, or has to know.
type knownTopics map[string]knownTopic

// knownTopic is as much of a topic as tells what came later.
type knownTopic struct {
	id         TopicID
	partitions int
}

// isNew says whether a partition has come since.
func (k knownTopics) isNew(key partKey, id TopicID) bool {
	t := k[key.topic]
	return k != nil && (t.id != id || int(key.number) >= t.partitions)
}

// lookAround says, before a member joins, which topics there are if that makes a difference for
// where it begins, and which of those that it names do not exist: a name may be mistyped.
func (c *Client) lookAround(ctx context.Context, group string, member *memberConfig,
	latest bool) (known knownTopics, absent []string) {
	ask := c.cluster.Topic
	if latest {
		known = knownTopics{}
		ask = c.cluster.Refresh // what is known may be old
	}
	for _, name := range member.topics {
		t, err := ask(ctx, name)
		if errors.Is(err, ErrUnknownTopic) {
			absent = append(absent, name)
			c.config.warn("the group's topic does not exist; waiting for it to be created", "group", group,
				"topic", name)
		}
		if err == nil && latest {
			known[name] = knownTopic{t.ID, len(t.Partitions)}
		}
	}
	if member.pattern == "" || !latest {
		return known, absent
	}
	for failures := 1; ; failures++ {
		all, err := c.Admin().ListTopics(ctx)
		for _, t := range all {
			known[t.Name] = knownTopic{t.ID, len(t.Partitions)}
		}
		if err == nil {
			return known, absent
		}
		if !memberMayGoOn(err) {
			return nil, absent
		}
		select {
		case <-ctx.Done():
			return nil, absent
		case <-time.After(groupRetry.After(failures)):
		}
	}
}
