package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// What a GroupConsumer commits. Commit and the background commit marks, which follow what the
// application has processed; CommitOffset and CommitRecord commit what they are told, and nothing
// else. The order in which commits arrive does not matter: the broker leaves out one that is below
// what it has.

// Commit commits all processed messages and waits until the commit is durable. It includes the
// messages from the last Poll, or the last message that a Records loop yielded. It returns
// [ErrStaleEpoch] if a partition has been revoked or lost, in which case another consumer may
// process the same messages.
func (g *GroupConsumer) Commit(ctx context.Context) error {
	defer g.committing()()
	g.mu.Lock()
	failed := slices.Clone(g.atHand.astray)
	g.countProcessed()
	g.atHand.alive()
	g.mu.Unlock()
	return errors.Join(errors.Join(failed...), g.commit(ctx, nil))
}

// CommitRecord commits a message and all earlier ones in its partition, and waits until the commit
// is durable. It returns [ErrStaleEpoch] if the partition has been revoked or lost, in which case
// another consumer may process the message.
func (g *GroupConsumer) CommitRecord(ctx context.Context, record *Record) error {
	defer g.committing()()
	key := partKey{record.Topic, record.Partition}
	c, ok := g.commitOf(key, record.Offset+1, record.LeaderEpoch)
	if !ok {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.astray(key)
	}
	if _, err := g.commitExactly(ctx, c); err != nil && !trimmed(err, c.offset) {
		return err
	}
	return nil
}

// CommitOffset commits exactly the given offset. Pass the offset of the next message to process. It
// fails without changing anything if the offset is out of range or the group has already committed
// a later one. To rewind a group, use [Admin.SeekGroup].
func (g *GroupConsumer) CommitOffset(ctx context.Context, topic string, partition uint32,
	offset int64) error {
	defer g.committing()()
	if offset < 0 {
		return ErrInvalidRequest.Errorf("offset %d is negative", offset)
	}
	c, ok := g.commitOf(partKey{topic, partition}, offset, -1)
	if !ok {
		return g.notOwned(topic, partition)
	}
	at, err := g.commitExactly(ctx, c)
	if err == nil && at != offset {
		return ErrInvalidRequest.Errorf("topic %q partition %d: cannot commit offset %d because the group has already committed %d; use SeekGroup to rewind a group",
			topic, partition, offset, at)
	}
	return err
}

// committing notes that the application commits until the function is called that it returns: Drain
// waits for that.
func (g *GroupConsumer) committing() (over func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.commits++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.atHand.commits--
		g.atHand.moved.fire()
	}
}

// commitOf is a commit by hand; false when the partition is not the member's.
func (g *GroupConsumer) commitOf(key partKey, offset int64, epoch int32) (commit, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.alive()
	p := g.owned[key]
	if p == nil {
		return commit{}, false
	}
	return commit{key, p.owner, offset, epoch}, true
}

// astray is why what was read of a partition is not committed. It is called with the lock held.
func (g *GroupConsumer) astray(key partKey) error {
	why := ""
	if g.atHand.stuck {
		why = fmt.Sprintf(" because it did not poll or commit for %v (GroupMaxPollInterval)",
			g.config.maxPoll)
	}
	return ErrStaleEpoch.Errorf("topic %q partition %d is no longer assigned to this consumer%s; its offset was not committed",
		key.topic, key.number, why)
}

// commitExactly commits one offset, and returns the one that the group has then.
func (g *GroupConsumer) commitExactly(ctx context.Context, c commit) (int64, error) {
	done := g.client.commitOffsets(ctx, g.group, []commit{c}, false)[0]
	if done.err != nil {
		g.refused(done)
		return 0, fmt.Errorf("topic %q partition %d: %w", c.key.topic, c.key.number, done.err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.owned[c.key]; p != nil && p.owner == c.owner {
		p.committed = max(p.committed, done.at)
		if done.at == c.offset && c.offset > p.processed {
			p.processed, p.epoch = c.offset, c.epoch
		}
	}
	return done.at, nil
}

// commit commits what was processed of some partitions, of all when none are named.
func (g *GroupConsumer) commit(ctx context.Context, keys []partKey) error {
	var commits []commit
	g.mu.Lock()
	for key, p := range g.owned {
		if (keys == nil || slices.Contains(keys, key)) && p.processed >= 0 &&
			p.processed > p.committed {
			commits = append(commits, commit{key, p.owner, p.processed, p.epoch})
		}
	}
	g.mu.Unlock()
	if len(commits) == 0 {
		return nil
	}
	var failed []error
	for _, c := range g.client.commitOffsets(ctx, g.group, commits, false) {
		if c.err == nil || trimmed(c.err, c.offset) {
			g.mu.Lock()
			if p := g.owned[c.key]; p != nil && p.owner == c.owner {
				p.committed = max(p.committed, c.offset)
			}
			g.mu.Unlock()
			continue
		}
		g.refused(c)
		failed = append(failed, fmt.Errorf("topic %q partition %d: %w", c.key.topic, c.key.number,
			c.err))
	}
	return errors.Join(failed...)
}

// refused sees to what a refusal tells.
func (g *GroupConsumer) refused(c committed) {
	if staleMetadata(c.err) {
		g.client.cluster.RefreshLater(c.key.topic)
	}
	if errors.Is(c.err, ErrStaleEpoch) {
		g.drop([]partKey{c.key}, c.owner)
	}
}

// trimmed says whether a commit was refused because the log has lost what lies before it: there is
// nothing to go back to.
func trimmed(err error, offset int64) bool {
	var refusal *proto.Error
	return errors.Is(err, ErrOffsetOutOfRange) && errors.As(err, &refusal) &&
		refusal.Offsets != nil && offset < refusal.Offsets.Earliest
}

// autoCommit commits from time to time. What fails is tried again with the next.
func (g *GroupConsumer) autoCommit() {
	ticker := time.NewTicker(g.config.commit)
	defer ticker.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-ticker.C:
			ctx, cancel := context.WithTimeout(g.ctx, max(g.config.commit, 5*time.Second))
			_ = g.commit(ctx, nil)
			cancel()
		}
	}
}

// commitStarts commits where the group begins in partitions that it has never committed to, when
// that is not simply their first record. Else it would seem to be behind by what it never wants to
// read, and the next member would begin anew at what is the latest record then. What fails comes
// with the first commit.
func (g *GroupConsumer) commitStarts(ctx context.Context, got []taking,
	found map[partKey]*proto.FetchOffsetsResult) {
	var keys []partKey
	g.mu.Lock()
	for _, t := range got {
		// and it was not sought
		if p := g.owned[t.key]; p != nil && p.owner == t.owner && p.committed < 0 &&
			(p.processed > found[t.key].LogStartOffset ||
				p.processed >= 0 && g.config.start.kind == startLatest) {
			keys = append(keys, t.key)
		}
	}
	g.mu.Unlock()
	if len(keys) == 0 {
		return
	}
	bound, cancel := context.WithTimeout(ctx, g.config.rebalance/4)
	defer cancel()
	_ = g.commit(bound, keys)
}

// commitSkipped commits where reading goes on behind what is gone, before that is told: a program
// that ends because of it is not told again each time that it is started. With commits by hand it
// does so only when nothing before waits for one.
func (g *GroupConsumer) commitSkipped(ctx context.Context, about *PartitionError) {
	key := partKey{about.Topic, about.Partition}
	g.mu.Lock()
	p := g.owned[key]
	if p == nil || about.Stopped || about.Next <= p.committed ||
		g.config.commit == 0 && p.processed > max(p.committed, p.began) {
		g.mu.Unlock()
		return
	}
	c := commit{key, p.owner, about.Next, -1}
	g.mu.Unlock()
	bound, cancel := context.WithTimeout(ctx, g.config.rebalance/4)
	defer cancel()
	_, _ = g.commitExactly(bound, c) // else it is told again
}
