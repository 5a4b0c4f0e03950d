package mirror

import (
	"cmp"
	"context"
	"fmt"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

const describeGroup = "Describe on the source's group"

// checkConsumers compares the selected groups with PulseMQ's protocols and limits.
func (c *check) checkConsumers(ctx context.Context) {
	groups, err := c.readGroups(ctx, false)
	c.failed(err, "group", "", "list all groups", "Describe on the source's groups")
	c.checkGroupsInUse(ctx, groups)
	eachInParallel(parallelMax, groups, func(g *sourceGroup) {
		c.failed(g.err, "group", g.name, "read the group's offsets", describeGroup)
		if c.compareGroup(g); !c.source.isPulseMQ.Load() { // another PulseMQ has the same limits
			c.failed(c.checkMembers(ctx, g), "group", g.name, "describe the group's consumers", describeGroup)
			c.checkGroupSettings(ctx, g)
		} else {
			c.checkStandbyGroup(ctx, g)
		}
	})
}

func (c *check) compareGroup(g *sourceGroup) {
	if problem := core.GroupNameProblem(g.name); problem != "" {
		c.add(Critical, "group", g.name, "PulseMQ rejects the group's name: "+problem, "Rename the group, or use --exclude-group.")
	}
	switch {
	case g.protocol == "streams":
		c.add(Critical, "group", g.name, "PulseMQ doesn't support group.protocol=streams.", "Set group.protocol=classic in the application.")
	case g.queue && !c.source.isPulseMQ.Load():
		c.add(Warning, "group", g.name, "A share group becomes a queue group, and repeats the messages after its oldest unfinished one.",
			"Let it finish its backlog before the cutover, and configure retries on the topic.")
	}
	if g.protocol == "consumer" || g.queue { // a classic group assigns its own partitions
		c.limitGroup(g.name, len(g.commits), core.GroupPartitionsMax, "partitions")
		c.limitGroup(g.name, storedBytes(g), core.GroupRecordBytesMax, "bytes of stored state")
	}
	for key, commit := range g.commits {
		if !c.options.Topics.Has(key.topic) {
			continue
		}
		if len(commit.metadata) > metadataBytesMax || !utf8.ValidString(commit.metadata) {
			c.add(Warning, "group", g.name, "The mirror drops commit metadata that is above 1 KiB or is not text.",
				"Check that the application can resume from its offsets alone.")
		}
	}
}

// storedBytes estimates the size of a group's record without its consumers, from the partitions that it has read.
func storedBytes(g *sourceGroup) int {
	const topicBytes, partitionBytes = 25, 10 // see shard/group/size.go
	bytes, counted := len(g.commits)*partitionBytes, map[string]bool{}
	for key := range g.commits {
		if !counted[key.topic] {
			bytes, counted[key.topic] = bytes+topicBytes+len(key.topic), true
		}
	}
	return bytes
}

func (c *check) limitGroup(group string, n, limit int, unit string) {
	if n > limit {
		c.add(Critical, "group", group, fmt.Sprintf("The group exceeds PulseMQ's limit of %d %s.", limit, unit), "Split it into several groups.")
	}
}

// checkMembers checks the consumers that are connected now.
func (c *check) checkMembers(ctx context.Context, g *sourceGroup) error {
	switch {
	case g.state == "Empty" || g.protocol == "streams":
		return nil
	case g.queue:
		return askSource(ctx, c.Mirror, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{g.name}}, func(r *kmsg.ShareGroupDescribeResponse) (code int16) {
			for _, d := range r.Groups {
				code = cmp.Or(code, d.ErrorCode)
				c.limitGroup(g.name, len(d.Members), core.GroupMembersMax, "consumers")
			}
			return code
		})
	case g.protocol == "consumer":
		return askSource(ctx, c.Mirror, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.name}}, func(r *kmsg.ConsumerGroupDescribeResponse) (code int16) {
			for _, d := range r.Groups {
				code = cmp.Or(code, d.ErrorCode)
				c.compareMembers(&d)
			}
			return code
		})
	}
	return askSource(ctx, c.Mirror, &kmsg.DescribeGroupsRequest{Groups: []string{g.name}}, func(r *kmsg.DescribeGroupsResponse) (code int16) {
		for _, d := range r.Groups {
			code = cmp.Or(code, d.ErrorCode)
			c.limitGroup(g.name, len(d.Members), core.GroupMembersMax, "consumers")
		}
		return code
	})
}

// compareMembers checks a group with group.protocol=consumer.
func (c *check) compareMembers(g *kmsg.ConsumerGroupDescribeResponseGroup) {
	const classicMember = 0
	c.limitGroup(g.Group, len(g.Members), core.GroupMembersMax, "consumers")
	for _, m := range g.Members {
		pattern := *cmp.Or(m.SubscribedTopicRegex, new(""))
		c.limitGroup(g.Group, len(m.SubscribedTopics), core.GroupTopicsMax, "topics in a subscription")
		c.limitGroup(g.Group, len(pattern), core.KafkaPatternBytesMax, "bytes in a pattern")
		if g.AssignorName != "uniform" && (g.AssignorName != "range" || len(m.SubscribedTopics) > 1 || pattern != "") {
			c.add(Critical, "group", g.Group, "group.remote.assignor="+g.AssignorName+": PulseMQ has only uniform, and range for a single topic.",
				"Use uniform, or group.protocol=classic.")
		}
		if m.MemberType == classicMember {
			c.add(Critical, "group", g.Group, "The group mixes the classic and consumer protocols.", "Give all its consumers the same group.protocol.")
		}
	}
}

// checkGroupSettings lists a group's overrides. Kafka's classic groups have none.
func (c *check) checkGroupSettings(ctx context.Context, g *sourceGroup) {
	if g.protocol != "consumer" && !g.queue {
		return
	}
	settings, err := c.readSettings(ctx, kmsg.ConfigResourceTypeGroupConfig, g.name)
	c.failed(err, "group", g.name, "read the group's settings", "DescribeConfigs on the source's group")
	for key, value := range settings.values() {
		advice := "PulseMQ doesn't support it, so check that nothing relies on it."
		if key == "share.auto.offset.reset" || key == "share.record.lock.duration.ms" {
			advice = "Set it again with kafka-configs.sh."
		}
		if settings[key].Source == kmsg.ConfigSourceGroupConfig {
			c.add(Warning, "group", g.name, key+"="+value+": The mirror doesn't copy this setting.", advice)
		}
	}
}
