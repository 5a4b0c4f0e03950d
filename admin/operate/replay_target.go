package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// ReplayTarget is a topic that dead-lettered messages are replayed to.
type ReplayTarget struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"`
	Missing bool   `json:"-"` // there is no such topic

	AllGroups      bool     `json:"all_groups,omitempty" doc:"True if every queue group receives the messages. Otherwise, each goes only to the queue group in which it failed."`
	QueueGroups    []string `json:"queue_groups,omitempty" doc:"The queue groups that would receive messages. Dry runs only."`
	AbsentGroups   []string `json:"absent_groups,omitempty" doc:"The queue_groups that do not consume the topic now. Their messages are blocked. Dry runs only."`
	ConsumerGroups []string `json:"consumer_groups,omitempty" doc:"The consumer groups that would also receive the messages, because they read the whole topic. Dry runs only."`
}

// destination is what a replay knows about a topic that messages name or are sent to.
type destination struct {
	records   int64
	foreign   bool // it does not use this dead-letter topic, although some of its groups may
	blocked   int64
	rejected  int64     // blocked messages whose group does not use this dead-letter topic either
	bytesMax  core.Size // its max.message.bytes
	allGroups bool
	failedIn  map[string]groupRole // the groups that the messages are for

	compacted bool
	tiered    bool
	sizeLimit int64
	hidden    []string                   // groups that may consume it, and that the caller may not see
	guards    map[uint32]*partitionGuard // by partition
	groups    []pulsemq.GroupListing     // its queue groups; nil until a guard needs them
}

// groupRole is how the group that a dead letter names reads the letter's topic.
type groupRole uint8

const (
	roleAbsent groupRole = iota
	roleQueueGroup
	roleConsumerGroup
)

// guarded reports whether a write to the topic can delete other messages.
func (d *destination) guarded() bool { return d.compacted || d.sizeLimit > 0 }

// message returns the message that replays a dead letter, or nil if it is blocked.
func (r *Replay) message(ctx context.Context, l *DeadLetter) (*pulsemq.Message, error) {
	o, p := &r.options, &l.Provenance
	m := &pulsemq.Message{Topic: cmp.Or(o.To, p.Topic), Key: l.Key, Value: l.Value, Headers: l.own(),
		Timestamp: time.UnixMilli(p.Timestamp), Priority: min(l.Priority(), proto.PriorityMax)}
	to, err := r.destination(ctx, m.Topic)
	if err != nil {
		return nil, err
	}
	block := func(format string, args ...any) (*pulsemq.Message, error) {
		_ = r.block(m.Topic, l.Partition, l.Offset, fmt.Sprintf(format, args...))
		return nil, nil
	}
	trusted := !to.foreign
	if !trusted && p.Group != "" {
		if trusted, err = r.usedBy(ctx, p.Group); err != nil {
			return nil, err
		}
	}
	partitions, known := r.topics[m.Topic]
	switch {
	case !known:
		return block("came from topic %q, which does not exist; create that topic with dead.letter.topic=%s, replay to another topic, or discard the message",
			m.Topic, o.Topic)
	case !trusted:
		to.rejected++
		return block("came from topic %q, which does not use %s as its dead-letter topic; set dead.letter.topic=%[2]s on that topic or on the group, name a destination with --to, or discard the message",
			m.Topic, o.Topic)
	case batchBytes(m) > to.bytesMax:
		return block("is %d bytes without compression, but topic %s allows %d; raise its max.message.bytes, or discard the message",
			batchBytes(m), m.Topic, to.bytesMax)
	}
	if to.foreign { // otherwise a forged header could name any topic along with the group
		if role, err := r.roleOf(ctx, p.Group, m.Topic); err != nil {
			return nil, err
		} else if role != roleQueueGroup {
			return block("failed in queue group %q, which does not consume topic %s; start its workers, name a destination with --to, or discard the message",
				p.Group, m.Topic)
		}
	}
	if to.allGroups && p.Group != "" && o.To == "" && to.guarded() { // the guard must know if the group is hidden
		if _, err := r.roleOf(ctx, p.Group, m.Topic); err != nil {
			return nil, err
		}
	}
	// Only a message for one group is exempt from deduplication. With its ID, any other could be
	// dropped as a duplicate of its original. Every queue group skips a message for a consumer group.
	if !to.allGroups && p.Group != "" {
		role, err := r.roleOf(ctx, p.Group, m.Topic)
		if err != nil {
			return nil, err
		}
		if role == roleAbsent {
			return block("failed in queue group %q, which no longer consumes topic %s; start its workers, add --all-groups to run it in every queue group, or discard the message",
				p.Group, m.Topic)
		}
		if m.ReplayGroup = p.Group; len(l.ID()) <= proto.IDBytesMax {
			m.ID = l.ID()
		}
	}
	switch {
	case o.To == "" && int64(p.Partition) < int64(partitions):
		m.Partition = pulsemq.PartitionNumber(p.Partition)
	case !to.guarded(): // only a guard has to know the partition in advance
	case m.Key != nil:
		m.Partition = pulsemq.PartitionNumber(proto.PartitionForKey(m.Key, uint32(partitions)))
	default:
		m.Partition = pulsemq.PartitionNumber(uint32(l.Offset % int64(partitions)))
	}
	return m, nil
}

// batchBytes returns the size of a batch with only this message, excluding the headers that a replay adds.
func batchBytes(m *pulsemq.Message) core.Size {
	r := proto.Record{Key: m.Key, Value: m.Value}
	for _, h := range m.Headers {
		r.Headers = append(r.Headers, proto.Header{Key: []byte(h.Key), Value: h.Value})
	}
	var b proto.BatchBuilder
	_ = b.Append(&r) // it was read from a batch, so it fits in one
	return core.Size(b.Bytes())
}

// usedBy reports whether this is a queue group's own dead-letter topic.
func (r *Replay) usedBy(ctx context.Context, group string) (bool, error) {
	if _, known := r.ownedBy[group]; !known {
		ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
		defer cancel()
		target, err := targetOf(ctx, r.client.Admin(), group)
		if err != nil {
			return false, err
		}
		if r.ownedBy == nil {
			r.ownedBy = map[string]bool{}
		}
		r.ownedBy[group] = target.name == r.options.Topic
	}
	return r.ownedBy[group], nil
}

// roleOf returns how a group reads a topic. It assumes a queue group if the caller may not see the group.
func (r *Replay) roleOf(ctx context.Context, group, topic string) (groupRole, error) {
	failedIn := r.destinations[topic].failedIn
	if role, known := failedIn[group]; known {
		return role, nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	var offsets []pulsemq.GroupOffset
	partitions, err := r.client.Admin().DescribeQueueIn(ctx, group, topic)
	if err == nil && len(partitions) == 0 {
		offsets, err = r.client.Admin().GroupOffsetsIn(ctx, group, topic)
	}
	switch hidden := errors.Is(err, pulsemq.ErrNotAllowed); {
	case err != nil && !hidden && !errors.Is(err, pulsemq.ErrInvalidName):
		return roleAbsent, err
	case hidden:
		r.destinations[topic].hidden = append(r.destinations[topic].hidden, group)
		fallthrough
	case len(partitions) > 0:
		failedIn[group] = roleQueueGroup
	case len(offsets) > 0:
		failedIn[group] = roleConsumerGroup
	default:
		failedIn[group] = roleAbsent
	}
	return failedIn[group], nil
}

// destination looks a topic up when the first message needs it. Anyone who may write to the
// dead-letter topic can make a message name any topic, so without To, a message is rejected unless its
// topic or its group uses this dead-letter topic.
func (r *Replay) destination(ctx context.Context, topic string) (*destination, error) {
	if to := r.destinations[topic]; to != nil {
		return to, nil
	}
	to := &destination{allGroups: true, bytesMax: core.BatchBytesMax, failedIn: map[string]groupRole{}}
	if _, exists := r.topics[topic]; exists {
		ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
		defer cancel()
		d, err := r.client.Admin().DescribeTopic(ctx, topic)
		switch unchecked := errors.Is(err, pulsemq.ErrNotAllowed) && r.options.To != ""; {
		case unchecked && r.options.Force: // a deny ACL can hide the settings of a topic that the caller may write to
			r.destinations[topic] = to
			return to, nil
		case unchecked:
			return nil, fmt.Errorf("check the settings of topic %s: %w%s", topic, err, forceHint)
		case err != nil:
			return nil, err
		}
		if to.bytesMax, err = core.ParseSize(SettingOf(&d, proto.TopicConfigMaxMessageBytes)); err != nil {
			return nil, fmt.Errorf("read max.message.bytes of topic %s: %w", topic, err)
		}
		if limit := retentionBytes(&d); limit > 0 { // a transaction that fills the queue by itself could never commit
			r.roundBytesMax = min(r.roundBytesMax, limit/4)
		}
		if to.tiered = SettingOf(&d, proto.TopicConfigRemoteStorageEnable) == "true"; !r.options.Force {
			to.compacted, to.sizeLimit, to.guards = isCompacted(&d), sizeLimit(&d), map[uint32]*partitionGuard{}
		}
		if r.options.To == "" {
			to.foreign = SettingOf(&d, proto.TopicConfigDeadLetterTopic) != r.options.Topic
			to.allGroups = r.options.AllGroups
		}
	}
	r.destinations[topic] = to
	return to, nil
}

// summarize lists the topics that got messages and those that were rejected. In a dry run, it also
// lists the groups that would receive them.
func (r *Replay) summarize(ctx context.Context) {
	var readers []reader
	if !r.options.Execute && len(r.destinations) > 0 {
		var err error
		readers, err = listReaders(ctx, r.client.Admin())
		r.done.Incomplete = errorText(err)
	}
	for _, topic := range slices.Sorted(maps.Keys(r.destinations)) {
		to := r.destinations[topic]
		t := ReplayTarget{Topic: topic, Records: to.records, Missing: r.topics[topic] == 0}
		if to.rejected > 0 && !r.options.Execute {
			r.done.Rejected = append(r.done.Rejected, ReplayTarget{Topic: topic, Records: to.rejected})
		}
		switch {
		case to.records == 0 && (r.options.Execute || to.blocked == to.rejected):
		case t.Missing:
			t.Records = to.blocked
			r.done.Targets = append(r.done.Targets, t)
		default:
			if t.AllGroups = to.allGroups; !r.options.Execute {
				t.listGroups(readers, to.failedIn)
			}
			r.done.Targets = append(r.done.Targets, t)
		}
	}
}

// listGroups fills in the groups that would receive the messages.
func (t *ReplayTarget) listGroups(readers []reader, failedIn map[string]groupRole) {
	for _, r := range readers {
		switch {
		case r.topic != t.Topic:
		case r.queue == nil:
			t.ConsumerGroups = append(t.ConsumerGroups, r.group)
		default:
			t.QueueGroups = append(t.QueueGroups, r.group)
		}
	}
	t.ConsumerGroups, t.QueueGroups = slices.Compact(t.ConsumerGroups), slices.Compact(t.QueueGroups)
	if t.AllGroups {
		return
	}
	t.QueueGroups = nil
	for _, group := range slices.Sorted(maps.Keys(failedIn)) {
		if failedIn[group] != roleConsumerGroup {
			t.QueueGroups = append(t.QueueGroups, group)
		}
		if failedIn[group] == roleAbsent {
			t.AbsentGroups = append(t.AbsentGroups, group)
		}
	}
}
