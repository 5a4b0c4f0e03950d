package pulsemq

import (
	"context"
	"errors"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// knownTopics holds the topics that existed when a group member was created. Starting at the latest
// record applies only to these, not to topics created later. It is nil if that set is unknown or
// not needed.
type knownTopics map[string]knownTopic

// knownTopic holds enough of a topic's metadata to detect later additions.
type knownTopic struct {
	id         TopicID
	partitions int
}

// lookupFailed stands for a topic that could not be looked up. None of its partitions count as new.
var lookupFailed = knownTopic{partitions: -1}

// isNew reports whether a partition was created after the snapshot.
func (k knownTopics) isNew(key partKey, id TopicID) bool {
	t := k[key.topic]
	return k != nil && t != lookupFailed && (t.id != id || int(key.number) >= t.partitions)
}

// topicLookupsMax is the number of topics above which a member lists all topics instead of looking up each.
const topicLookupsMax = 100

// lookAround runs before a member joins. It returns the existing topics, if they affect the start
// offset, and the subscribed topics that don't exist, since a name may be mistyped.
func (c *Client) lookAround(ctx context.Context, group string, member *memberConfig,
	latest bool) (known knownTopics, absent []string) {
	ask := c.cluster.Topic
	if latest {
		known = knownTopics{}
		ask = c.cluster.Refresh // cached metadata may be stale
	}
	listed := knownTopics{}
	if len(member.topics) > topicLookupsMax {
		all, _ := c.staleAdmin().ListTopics(ctx) // after an error, each topic is looked up
		for _, t := range all {
			listed[t.Name] = knownTopic{t.ID, len(t.Partitions)}
		}
	}
	for _, name := range member.topics {
		if t, ok := listed[name]; ok {
			if latest {
				known[name] = t
			}
			continue
		}
		var t *cluster.Topic
		err := c.checkExists(ctx, name)
		if err == nil || member.autoCreate {
			t, err = ask(ctx, name)
		}
		if errors.Is(err, ErrUnknownTopic) {
			absent = append(absent, name)
			c.config.warn("the group's topic does not exist; waiting for it to be created", "group", group,
				"topic", name)
		} else if err != nil && latest {
			known[name] = lookupFailed
		}
		if err == nil && latest {
			known[name] = knownTopic{t.ID, len(t.Partitions)}
		}
	}
	if member.pattern == "" || !latest {
		return known, absent
	}
	err := c.do(ctx, waitForBroker(), func(*conn.Conn, *cluster.Topic) error {
		all, err := c.staleAdmin().ListTopics(ctx)
		for _, t := range all {
			known[t.Name] = knownTopic{t.ID, len(t.Partitions)}
		}
		return err
	})
	if err != nil {
		return nil, absent
	}
	return known, absent
}

// waitForBroker returns a call that repeats an Admin's method until it succeeds or fails permanently.
func waitForBroker() call {
	return call{to: eachLeader(""), within: forever, idempotent: true, patience: groupRetry}
}

// checkExists returns ErrUnknownTopic if a topic does not exist. Unlike a metadata lookup, it never
// auto-creates the topic. It waits for an unreachable broker, and leaves other errors to that lookup.
func (c *Client) checkExists(ctx context.Context, topic string) error {
	var wait waitState
	for failures := 1; ; failures++ {
		_, err := ask[proto.DescribeTopicResponse](ctx, c.Admin(), &proto.DescribeTopicRequest{Name: topic})
		if errors.Is(err, ErrUnknownTopic) {
			return err
		}
		if !Retriable(err) {
			c.waits.resumed(&wait)
			return nil
		}
		c.waits.retrying(&wait, activity{verb: "looking up a topic", topic: topic}, err, groupRetry.AtMax(failures))
		if !sleep(ctx, groupRetry.After(failures)) {
			return ctx.Err()
		}
	}
}
