package cluster

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Batch applies several commands in order, or none if one of them is rejected. It needs core.LevelSafeDefaults.
//
//	seen u64 | subjects: count u32, (ID u64)... | count u32 | each command, as a string
type Batch struct {
	Basis
	Commands []Command // of the batchKinds
}

// batchKinds are the commands that a Batch can contain.
var batchKinds = []uint8{kindTopicCreate, kindTopicCreatePlaced, kindTopicAlter, kindTopicAlterPlaced, kindTopicDelete,
	kindFactorSet, kindQueueAlter, kindAccessAlter, kindAccessAlterChecked, kindTopicCreatePinned, kindTopicAlterPinned}

func (*Batch) kind() uint8 { return kindBatch }

func (c *Batch) append(b []byte) []byte {
	b = appendList(binary.BigEndian.AppendUint64(b, c.Seen), c.Subjects, binary.BigEndian.AppendUint64)
	return appendList(b, c.Commands, func(b []byte, c Command) []byte { return appendText(b, string(AppendCommand(nil, c))) })
}

func (c *Batch) decode(r *reader) {
	c.Seen = r.U64()
	for range r.count(8) {
		c.Subjects = append(c.Subjects, r.U64())
	}
	for range r.count(4) {
		encoded := []byte(r.text())
		if !r.Require(len(encoded) >= 2 && slices.Contains(batchKinds, encoded[1])) {
			return
		}
		command, err := ParseCommand(encoded)
		if !r.Require(err == nil) {
			return
		}
		if alter, ok := command.(*AccessAlter); ok {
			alter.InBatch = true
		}
		c.Commands = append(c.Commands, command)
	}
}

// Unbatched returns the commands of a Batch, or else the command itself.
func Unbatched(c Command) []Command {
	if batch, ok := c.(*Batch); ok {
		return batch.Commands
	}
	return []Command{c}
}

// ByTopic returns the effects of a command, so that each is about one topic at most.
func (c *Change) ByTopic() []Change {
	if c.batched != nil {
		return c.batched
	}
	return []Change{*c}
}

// applyBatch reports each topic once, in its final state, because the shards get all orders of a command at one epoch.
func (m *Metadata) applyBatch(c *Batch, change *Change) *proto.Error {
	if err := m.CheckBasis(&c.Basis); err != nil {
		return err
	}
	before := m.Clone()
	var deletions []Change
	var touched []*core.Topic
	for _, command := range c.Commands {
		effect := Change{Epoch: m.epoch}
		if err := m.applyAllowed(command, &effect); err != nil {
			*m = *before
			return err
		}
		if effect.Deleted {
			deletions = append(deletions, effect)
		} else if effect.Topic != nil {
			touched = append(touched, effect.Topic)
		}
		touched = append(touched, effect.Tiered...)
	}
	change.batched = deletions
	reported := map[core.TopicID]bool{}
	for _, t := range touched {
		after, exists := m.byID.get(t.ID)
		if !exists || reported[t.ID] {
			continue
		}
		effect := Change{Epoch: m.epoch, Topic: after}
		if old, existed := before.byID.get(t.ID); existed {
			effect.PartitionsBefore, effect.Configured = len(old.Partitions), old.Config != after.Config
		}
		change.batched, reported[t.ID] = append(change.batched, effect), true
	}
	return nil
}
