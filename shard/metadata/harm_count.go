package metadata

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// harmCountTimeMax limits a count. It is long enough for a failover.
	harmCountTimeMax = 10 * time.Second

	// harmRetryPause is the wait before a count starts over, after a partition was still opening or recovering.
	harmRetryPause = 100 * time.Millisecond

	// harmBatchMax is how many partitions a count asks at a time. It leaves most of the shard's RPCs to other work.
	harmBatchMax = 64
)

// harmCount asks the leaders of the affected partitions how much harm a change would do.
type harmCount struct {
	service  *Service
	change   riskyChange
	deadline int64
	preview  bool // nothing will be changed
	// done gets a sentence that describes the harm, or "" if there is none. It gets an error if the count was abandoned.
	done func(harm string, err *proto.Error)
	// timedOut is set before done is called if the count has reached its deadline.
	timedOut bool

	fanout  *port.Fanout
	retry   port.Timer
	unasked []core.PartitionID
	total   mail.Harm
	delayed mail.Harm // in schedule topics
}

func (c *harmCount) start() {
	c.service.harmCounts = append(c.service.harmCounts, c)
	c.count()
}

// Expire starts the count over.
func (c *harmCount) Expire() {
	c.unasked, c.total, c.delayed = nil, mail.Harm{}, mail.Harm{}
	c.count()
}

// count counts in the partitions of the changed topic or group.
func (c *harmCount) count() {
	topic := c.change.topic
	if topic == nil {
		c.findGroup()
		return
	}
	for _, p := range topic.Partitions {
		c.unasked = append(c.unasked, p.ID)
	}
	c.askPartitions(&c.change.query, &c.total, func() { c.countDelayed(topic.Name) })
}

// countDelayed counts the delayed messages of topics, and ends the count.
func (c *harmCount) countDelayed(topics ...string) {
	view := c.service.state.View()
	for _, name := range topics {
		if t := view.TopicByName(proto.ScheduleTopic(name)); t != nil && c.change.delayed != 0 {
			c.unasked = append(c.unasked, t.Partitions[0].ID)
		}
	}
	c.askPartitions(&mail.HarmQuery{Risks: c.change.delayed}, &c.delayed, c.report)
}

// topicsWithDelays returns the names of the topics that have a schedule topic and one of the sorted partitions.
func topicsWithDelays(view core.View, partitions []core.PartitionID) (names []string) {
	view.TopicsAfter(proto.ScheduleTopic(""), func(schedule *core.Topic) bool {
		name, isSchedule := proto.ScheduledFor(schedule.Name)
		if t := view.TopicByName(name); isSchedule && t != nil && hasAnyPartition(t, partitions) {
			names = append(names, name)
		}
		return isSchedule
	})
	return names
}

func hasAnyPartition(t *core.Topic, sorted []core.PartitionID) bool {
	for _, p := range t.Partitions {
		if _, found := slices.BinarySearch(sorted, p.ID); found {
			return true
		}
	}
	return false
}

// findGroup asks the coordinator first, so that a new group can get its settings while any data partition is offline.
func (c *harmCount) findGroup() {
	s := c.service
	groups := s.state.View().TopicByName(core.GroupsTopic)
	if groups == nil {
		c.report()
		return
	}
	number := proto.PartitionForKey([]byte(c.change.query.Group), uint32(len(groups.Partitions)))
	find := mail.Message{Kind: mail.MessageFindGroup, Partition: groups.Partitions[number].ID, Group: c.change.query.Group}
	if s.shard.TracksGroupTopics() {
		find.Body = mail.NoTopics().Body() // otherwise, the coordinator records that the group may use any topic
	}
	c.ask([]mail.Message{find}, "the group's coordinator", c.findPartitions, func(response *mail.Message) bool {
		if response.Code == proto.CodeUnknownGroup {
			c.report()
			return true
		}
		return response.Code == proto.CodeNone
	})
}

// findPartitions asks all shards where the group has started.
func (c *harmCount) findPartitions() {
	s := c.service
	view := s.state.View()
	var queries []mail.Message
	for _, to := range s.shard.Addresses(view) {
		queries = append(queries, mail.Message{Kind: mail.MessageListOffsets, To: to, Group: c.change.query.Group, Epoch: view.Epoch()})
	}
	found := func() {
		slices.Sort(c.unasked)
		c.unasked = slices.Compact(c.unasked) // a fan-out can repeat its RPCs
		topics := topicsWithDelays(s.state.View(), c.unasked)
		c.askPartitions(&c.change.query, &c.total, func() { c.countDelayed(topics...) })
	}
	c.ask(queries, "a partition", found, func(response *mail.Message) bool {
		for ids := response.Body; len(ids) >= 8; ids = ids[8:] {
			c.unasked = append(c.unasked, core.PartitionID(binary.BigEndian.Uint64(ids)))
		}
		return response.Code == proto.CodeNone
	})
}

// askPartitions asks the next batch of partitions and adds their counts to sum. It calls next if none is left.
func (c *harmCount) askPartitions(query *mail.HarmQuery, sum *mail.Harm, next func()) {
	s := c.service
	if len(c.unasked) == 0 {
		next()
		return
	}
	if s.shard.Options.Cluster != nil && s.state.FeatureLevel() < core.LevelSafeDefaults {
		c.finish(describeUncounted(fmt.Sprintf("feature level %d is not finalized", core.LevelSafeDefaults)), nil)
		return
	}
	queries, body := make([]mail.Message, min(len(c.unasked), harmBatchMax)), query.Body()
	for i := range queries {
		queries[i] = mail.Message{Kind: mail.MessageCountHarm, Partition: c.unasked[i], Body: body}
	}
	c.unasked = c.unasked[len(queries):]
	c.ask(queries, "a partition", func() { c.askPartitions(query, sum, next) }, func(response *mail.Message) bool {
		harm, valid := mail.ParseHarm(response.Body)
		sum.Add(&harm)
		return valid && response.Code == proto.CodeNone
	})
}

// ask sends RPCs, and calls next once accept has returned true for every response. Otherwise, the count starts over.
// At the deadline, it ends with the reason that the subject is unavailable.
func (c *harmCount) ask(queries []mail.Message, subject string, next func(), accept func(*mail.Message) bool) {
	shard := c.service.shard
	if !shard.CanSendRPC() {
		c.finish("", errOverloaded)
		return
	}
	fail := func() {
		c.timedOut = true
		c.finish(describeUncounted(subject+" is unavailable"), nil)
	}
	c.fanout = shard.NewFanout(func(response *mail.Message) {
		if accept(response) {
			return
		}
		if again := shard.Now + int64(harmRetryPause); again < c.deadline {
			c.fanout.Cancel()
			shard.Wheel.Arm(&c.retry, c, again)
		} else {
			fail()
		}
	})
	for i := range queries {
		c.fanout.Send(&queries[i])
	}
	c.fanout.Await(time.Duration(max(c.deadline-shard.Now, 0)), func(complete bool) {
		if complete {
			next()
		} else {
			fail()
		}
	})
}

// report ends a count that is complete.
func (c *harmCount) report() { c.finish(describeHarm(&c.total, &c.delayed), nil) }

func (c *harmCount) finish(harm string, err *proto.Error) {
	s := c.service
	c.fanout.Cancel()
	s.shard.Wheel.Disarm(&c.retry)
	s.harmCounts = slices.DeleteFunc(s.harmCounts, func(other *harmCount) bool { return other == c })
	c.done(harm, err)
}
