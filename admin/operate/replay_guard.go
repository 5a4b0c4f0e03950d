package operate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// transactionPollTime is how often a replay checks whether a transaction has ended.
const transactionPollTime = 20 * time.Millisecond

// anyGroup is a name that only a permission on all groups covers.
const anyGroup = "*"

// forceHint follows the reason why a check has stopped a message.
const forceHint = ` (dlq replay --force, or "force" in the replay API, skips this check at the risk of deleting messages)`

// partitionGuard keeps a replay from deleting other messages in one partition of its destination. The broker checks
// that too. The guard is for dry runs, and for waiting on workers without an open transaction (ADR 21).
type partitionGuard struct {
	replay *Replay
	to     *destination
	topic  string
	number uint32
	room   partitionRoom
	keys   partitionKeys
}

// guardOf returns the guard of a message's partition, or nil if the topic needs none.
func (r *Replay) guardOf(m *pulsemq.Message) *partitionGuard {
	to := r.destinations[m.Topic]
	if !to.guarded() {
		return nil
	}
	number, _ := m.Partition.Number()
	if to.guards[number] == nil {
		to.guards[number] = &partitionGuard{replay: r, to: to, topic: m.Topic, number: number}
	}
	return to.guards[number]
}

// admit returns the first letters of a round that are safe to send together, and those that it has not checked.
// It counts the others as blocked.
func (r *Replay) admit(ctx context.Context, s *DeadLetterStates, round []roundLetter) (admitted, rest []roundLetter, _ error) {
	if err := r.collectKeys(ctx, s, round); err != nil {
		return nil, nil, err
	}
	r.checks++
	for i, l := range round {
		objection, err := "", error(nil)
		if g := r.guardOf(l.message); g != nil {
			// A measurement has to include the admitted letters, and a long read would make their checks outdated.
			if len(admitted) > 0 && (g.mustMeasure(l.message) || g.to.compacted && l.message.Key != nil && g.keys.values == nil) {
				return admitted, round[i:], nil
			}
			if objection, err = g.admit(ctx, &l); err != nil {
				return nil, nil, fmt.Errorf("check partition %d of topic %s: %w%s", g.number, g.topic, err, forceHint)
			}
		}
		if objection == "" {
			admitted = append(admitted, l)
			continue
		}
		if why := r.block(l.message.Topic, s.partition, l.offset, objection+forceHint); r.done.Problem == "" && !r.options.Execute {
			r.done.Problem = why.Error()
		}
	}
	return admitted, nil, nil
}

// admit counts a letter as sent, or returns why it must not be.
func (g *partitionGuard) admit(ctx context.Context, l *roundLetter) (objection string, err error) {
	if objection, err = g.checkRoom(ctx, l.message); objection == "" && err == nil {
		objection, err = g.claimKey(ctx, l)
	}
	if objection == "" && g.to.sizeLimit > 0 {
		g.room.backlog += int64(batchBytes(l.message))
	}
	return objection, err
}

// deny records that a hidden group blocks a message, and returns the remedy. That reason replaces any earlier one,
// because it decides the replay's error code.
func (r *Replay) deny(group string) string {
	if !r.denied {
		r.denied, r.blockedBy = true, nil
	}
	return fmt.Sprintf("to check that, the replay needs the see permission on group %q", group)
}

// describe returns the partition. With wait, it first waits for the open transactions, which include the replay's
// last round. A dry run reports that it is incomplete instead.
func (g *partitionGuard) describe(ctx context.Context, wait bool) (*pulsemq.PartitionDescription, error) {
	ctx, cancel := context.WithTimeout(ctx, g.replay.options.Timeout)
	defer cancel()
	var open int64 // the offset of the transaction that it waits for
	for end, waiting := int64(math.MaxInt64), false; ; waiting = true {
		partitions, err := partitionsOf(ctx, g.replay.client.Admin(), g.topic, int64(g.number))
		if waiting && ctx.Err() != nil {
			return nil, fmt.Errorf("wait for the open transaction at offset %d: %w", open, ctx.Err())
		} else if err != nil {
			return nil, err
		}
		p := &partitions[0]
		if end = min(end, p.ActualHighWatermark); p.Err != nil || !wait || p.HighWatermark >= end {
			return p, p.Err
		}
		if !g.replay.options.Execute {
			g.replay.done.Unchecked = fmt.Sprintf("topic %s has an open transaction, so its newest messages were not checked", g.topic)
			return p, nil
		}
		open = p.HighWatermark
		core.Sleep(ctx, transactionPollTime) // the next round reports a timeout
	}
}

// groupProgress is how far a queue group has come in a partition.
type groupProgress struct {
	pulsemq.GroupListing
	oldest int64           // no earlier message is an unfinished job
	state  *jobstate.State // nil if it is not needed or can't be read
	next   int64           // no job from this offset on has been leased
	busy   bool            // some jobs are running or waiting for a retry
	hidden bool            // the caller may not see the group, so any message may be one of its jobs
}

// mayNeed reports whether the group has a job at an offset, or has yet to reach it.
func (p *groupProgress) mayNeed(offset int64) bool {
	if p.state == nil {
		return offset >= p.oldest
	}
	for _, l := range p.state.Levels {
		if offset >= l.Next {
			return true
		}
	}
	return p.state.Lists(offset, offset+1)
}

// groups returns the partition's queue groups that the caller may see, and the hidden ones that the replay knows of.
func (g *partitionGuard) groups(ctx context.Context) (all []groupProgress, err error) {
	a, timeout, first := g.replay.client.Admin(), g.replay.options.Timeout, g.to.groups == nil
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if first {
		if g.to.groups, err = QueueGroups(ctx, a); err != nil {
			return nil, err
		}
	}
	described, errs := InParallel(g.to.groups, func(l pulsemq.GroupListing) ([]pulsemq.QueuePartition, error) {
		return a.DescribeQueueIn(ctx, l.Group, g.topic)
	})
	consuming := []pulsemq.GroupListing{}
	for i, l := range g.to.groups {
		if errs[i] != nil && !errors.Is(errs[i], pulsemq.ErrUnknownGroup) && !errors.Is(errs[i], pulsemq.ErrNotAllowed) {
			return nil, errs[i]
		}
		if len(described[i]) > 0 {
			consuming = append(consuming, l)
		}
		for _, q := range described[i] {
			if q.Partition != g.number {
				continue
			}
			p, err := groupProgress{GroupListing: l, oldest: q.LowOffset, next: q.HighOffset, busy: q.Leased+q.Delayed > 0}, q.Err
			if err == nil && (q.Dead > 0 || g.to.compacted) {
				p.state, err = jobstate.Native(a, g.topic, g.number, timeout).Export(ctx, l.Group)
			}
			if p.state != nil {
				p.oldest = p.state.Start() // LowOffset also covers archived jobs, which retention can't delete
			} else if err != nil && !errors.Is(err, pulsemq.ErrNotAllowed) {
				return nil, err
			}
			all = append(all, p)
		}
	}
	if g.to.groups = consuming; first && len(consuming)+len(g.to.failedIn) == 0 {
		// Nothing names a group. Only a caller that sees all groups can conclude that the topic has none.
		if _, err := a.DescribeQueueIn(ctx, anyGroup, g.topic); errors.Is(err, pulsemq.ErrNotAllowed) {
			g.to.hidden = []string{anyGroup}
		} else if err != nil && !errors.Is(err, pulsemq.ErrInvalidName) && !errors.Is(err, pulsemq.ErrUnknownGroup) {
			return nil, err
		}
	}
	for _, name := range g.to.hidden {
		all = append(all, groupProgress{GroupListing: pulsemq.GroupListing{Group: name}, oldest: -1, hidden: true})
	}
	return all, nil
}

func isCompacted(d *pulsemq.TopicDescription) bool {
	return strings.Contains(SettingOf(d, proto.TopicConfigCleanupPolicy), "compact")
}

// retentionBytes returns 0 if a topic has no size limit.
func retentionBytes(d *pulsemq.TopicDescription) int64 {
	size, err := core.ParseSize(SettingOf(d, proto.TopicConfigRetentionBytes))
	if err != nil || size < 0 || size == math.MaxInt64 {
		return 0
	}
	return int64(size)
}

// RequeueCaveat returns why the broker might not requeue all of a topic's archived jobs, or "".
func RequeueCaveat(d *pulsemq.TopicDescription) string {
	switch {
	case isCompacted(d):
		return fmt.Sprintf("topic %s is compacted, so an archived job stays dead if its key has a newer value", d.Name)
	case retentionBytes(d) > 0:
		return fmt.Sprintf("topic %s has retention.bytes, so archived jobs that don't fit stay dead until you try again", d.Name)
	}
	return ""
}
