package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// This file commits a GroupConsumer's offsets. Commits may arrive in any order, because the broker ignores one that is
// lower than its stored offset.

// Commit acks the messages of the last Poll, or the current message of a Records loop. It then commits all finished
// messages, and waits until the commit is durable. It also works after Close, until another consumer takes over. If Close has
// run a callback for revoked partitions, it can store nothing new, because the callback may have discarded those messages.
//
// Commit returns [ErrUnfinished] if a message of an earlier read is not acked, or if a loop has exited before acking its
// message. That message is redelivered. Commit returns [ErrStaleEpoch] if a partition has been revoked or lost, in which case
// another consumer may process the same messages.
//
// While Handle or HandleBatches runs, Commit includes only the messages whose handlers have succeeded. It first waits for
// their sends, unless it is called from a send's callback. To commit a handler's own message, ack it first or use
// [GroupConsumer.CommitRecord]. In a rebalance callback, Commit acks nothing, because your loop may still be working on its last read.
func (g *GroupConsumer) Commit(ctx context.Context) error {
	defer g.committing()()
	inCallback := g.callbacks.isCaller()
	g.mu.Lock()
	if err := g.awaitReturnedCalls(ctx); err != nil {
		g.mu.Unlock()
		return err
	}
	if err := g.discardedByClose(); err != nil && !inCallback {
		g.mu.Unlock()
		return err
	}
	h := &g.atHand
	failed := slices.Clone(h.astray)
	h.alive()
	switch last := h.last; {
	case inCallback, last.part == nil:
	case h.left == nil:
		g.finish(last.part, last.base, last.next)
	case last.part.isBusy() && last.part.open.hasFrom(last.base): // the loop may have exited because the work failed
		failed = append(failed, g.failUnacked(last.part, "before its loop ended"))
	}
	if p := g.busyBeforeLastRead(); p != nil && !h.handling {
		failed = append(failed, g.failUnacked(p, "before the commit of a later read"))
	}
	// Collect the offsets without releasing the lock. Otherwise, a partition that is lost in
	// between would be neither committed nor reported.
	commits := g.uncommitted(nil, true)
	for key, p := range g.owned {
		if p.acks.open != nil || p.acks.rewind {
			failed = append(failed, errBlocked(key))
		}
	}
	g.mu.Unlock()
	return errors.Join(errors.Join(failed...), g.sendCommits(ctx, commits))
}

// discardedByClose returns an error if a commit would store messages that the revoke callback of Close may have discarded.
// The caller must hold the lock.
func (g *GroupConsumer) discardedByClose() error {
	if !g.closed || g.config.revoked.isEmpty() {
		return nil
	}
	for key, p := range g.owned {
		if p.revoked && (p.isBusy() || p.automaticCommit().offset < p.processed) {
			return g.astray(key)
		}
	}
	return nil
}

// busyBeforeLastRead returns a partition that has open records of an earlier read, or nil. The caller must hold the lock.
func (g *GroupConsumer) busyBeforeLastRead() *groupPart {
	last := g.atHand.last
	for _, p := range g.owned {
		if p.isBusy() && (p != last.part || p.open.hasBelow(last.base)) {
			return p
		}
	}
	return nil
}

// CommitRecord acks a message, commits its partition, and waits until the commit is durable. It returns [ErrUnfinished]
// if an earlier message of the partition is not acked, and both are then redelivered. It returns [ErrStaleEpoch] if the
// partition has been revoked or lost, in which case another consumer may process the message.
func (g *GroupConsumer) CommitRecord(ctx context.Context, record *Record) error {
	defer g.committing()()
	c, err := g.ackForCommit(ctx, record)
	if err != nil {
		return err
	}
	if _, err := g.commitExactly(ctx, c); err != nil && !trimmed(err, c.offset) {
		return err
	}
	return nil
}

// ackForCommit acks a record, and returns a commit that covers it.
func (g *GroupConsumer) ackForCommit(ctx context.Context, r *Record) (commit, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.alive()
	key := partKey{r.Topic, r.Partition}
	p := g.owned[key]
	if p == nil {
		return commit{}, g.astray(key)
	}
	if err := g.awaitEarlierCalls(ctx, p, r.Offset); err != nil {
		return commit{}, err
	}
	if p.acks.open != nil || p.acks.unknown > 0 {
		return commit{}, errBlocked(key)
	}
	if p.open.hasBelow(r.Offset) {
		err := errUnacked(key, p.open.first(), "before the commit of a later message", adviceGroup)
		g.slowDown()
		if g.giveBack(p); !g.atHand.handling {
			g.giveAllBack()
		}
		return commit{}, err
	}
	replaced := p.truncated && p.open.firstOfOtherEpoch(r.Offset, r.Offset+1, r.LeaderEpoch) == r.Offset
	if !replaced && p.open.remove(r.Offset, r.Offset+1) { // also after an abort, to skip the record
		p.progressed = true
		p.advance()
	}
	switch {
	case r.Offset < p.processed && !p.collected.hasFrom(r.Offset+1):
		return commit{key: key, owner: p.owner, offset: p.processed, epoch: p.epoch}, nil
	case r.Offset < max(p.processed, p.began): // a handler has collected later records, or a seek has skipped it
		return commit{key: key, owner: p.owner, offset: r.Offset + 1, epoch: r.LeaderEpoch}, nil
	}
	return commit{}, errUnacked(key, r.Offset, "before its partition was rewound", adviceGroup)
}

// CommitOffset commits exactly the given offset. Pass the offset of the next message to process.
// This finishes all earlier messages of the partition, even those that are not acked. It
// fails without changing anything if the offset is out of range or the group has already committed
// a later one. To rewind a group, use [Admin.SeekGroup].
//
// Like Commit, it first waits for the sends of earlier handler calls. It returns [ErrUnfinished] if one of those calls has failed.
func (g *GroupConsumer) CommitOffset(ctx context.Context, topic string, partition uint32,
	offset int64) error {
	defer g.committing()()
	if offset < 0 {
		return ErrInvalidRequest.Errorf("offset %d is negative", offset)
	}
	c, err := g.commitOf(ctx, partKey{topic, partition}, offset)
	if err != nil {
		return err
	}
	at, err := g.commitExactly(ctx, c)
	if err == nil && at != offset {
		return ErrInvalidRequest.Errorf("topic %q partition %d: cannot commit offset %d because the group has already committed %d; use SeekGroup to rewind a group",
			topic, partition, offset, at)
	}
	return err
}

// committing marks a commit as in progress until the returned function is called. Drain waits for
// such commits.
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

// commitOf builds the commit of an offset, once the handler calls before it have succeeded.
func (g *GroupConsumer) commitOf(ctx context.Context, key partKey, offset int64) (commit, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.alive()
	p := g.owned[key]
	if p == nil {
		return commit{}, notAssigned(key.topic, key.number)
	}
	returned := offset
	if running := g.runningCall(p); running.part != nil {
		returned = min(offset, running.base)
	}
	if g.atHand.handling && p.open.hasBelow(returned) && !inSendCallback() {
		moves := p.moves
		if err := g.awaitEarlierCalls(ctx, p, returned); err != nil {
			return commit{}, err
		}
		if at := p.firstOpen(); at.offset < returned && (p.open.hasBelow(returned) || p.moves != moves) {
			return commit{}, errUnacked(key, at.offset, "by its handler", adviceHandlerFailed)
		}
	}
	return commit{key: key, owner: p.owner, offset: offset, epoch: -1}, nil
}

// astray returns the error that explains why a partition's records cannot be committed. The caller
// must hold the lock.
func (g *GroupConsumer) astray(key partKey) error {
	why := ""
	if g.atHand.stuck {
		why = fmt.Sprintf(" because it did not poll or commit for %v (GroupMaxPollInterval)",
			g.config.maxPoll)
	}
	return ErrStaleEpoch.Errorf("topic %q partition %d is no longer assigned to this consumer%s; its offset was not committed",
		key.topic, key.number, why)
}

// commitExactly commits one offset and returns the group's resulting offset.
func (g *GroupConsumer) commitExactly(ctx context.Context, c commit) (int64, error) {
	g.mu.Lock()
	open, moves := false, 0
	if p := g.owned[c.key]; p != nil {
		open, moves = p.acks.open != nil, p.moves
	}
	g.mu.Unlock()
	if open {
		return 0, errBlocked(c.key)
	}
	done := g.client.commitOffsets(ctx, g.group, []commit{c}, false)[0]
	if done.err != nil {
		g.onRejected(done)
		return 0, fmt.Errorf("topic %q partition %d: %w", c.key.topic, c.key.number, done.err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.owned[c.key]; p != nil && p.owner == c.owner {
		p.committed = max(p.committed, done.at)
		if done.at == c.offset && p.moves == moves {
			p.finishBelow(handedOut{c.offset, c.epoch})
		}
	}
	return done.at, nil
}

// finishBelow finishes all records before a committed position.
func (p *groupPart) finishBelow(at handedOut) {
	if at.offset > p.processed {
		p.processed, p.epoch = at.offset, at.epoch
	}
	p.progressed = true
	if p.open.remove(0, at.offset) {
		p.advance()
	}
}

// commit commits the processed offsets of the given partitions, or of all if none are given.
func (g *GroupConsumer) commit(ctx context.Context, keys []partKey) error {
	g.mu.Lock()
	commits := g.uncommitted(keys, false)
	g.mu.Unlock()
	return g.sendCommits(ctx, commits)
}

// uncommitted returns the commits that the given partitions need, or that all need if none are
// given. explicit is set for the application's own Commit. The caller must hold the lock.
func (g *GroupConsumer) uncommitted(keys []partKey, explicit bool) (commits []commit) {
	for key, p := range g.owned {
		at := g.committable(p, explicit)
		if (keys == nil || slices.Contains(keys, key)) && at.offset >= 0 && at.offset > p.committed && p.acks.open == nil {
			commits = append(commits, commit{key: key, owner: p.owner, offset: at.offset, epoch: at.epoch,
				noWait: p.offline && !p.leaving && !p.revoked})
		}
	}
	// Waiting again for an offline partition would slow down the others. A commit of only offline partitions still waits.
	if !slices.ContainsFunc(commits, func(c commit) bool { return !c.noWait }) {
		for i := range commits {
			commits[i].noWait = false
		}
	}
	return commits
}

// committable returns the position that a commit of a partition may store. Its offset is -1 if there is none. In manual mode,
// a consumer that only looks at the earliest records leaves no offset. The caller must hold the lock.
func (g *GroupConsumer) committable(p *groupPart, explicit bool) handedOut {
	if !explicit && g.config.onlyExplicit {
		return handedOut{-1, -1}
	}
	if explicit || !g.config.isManual() {
		return handedOut{p.processed, p.epoch}
	}
	if at := p.automaticCommit(); at.offset != p.began || p.sought || p.storesStart {
		return at
	}
	return handedOut{-1, -1}
}

func (g *GroupConsumer) sendCommits(ctx context.Context, commits []commit) error {
	if len(commits) == 0 {
		return nil
	}
	var failed []error
	for _, c := range g.client.commitOffsets(ctx, g.group, commits, false) {
		stored := c.err == nil || trimmed(c.err, c.offset)
		g.mu.Lock()
		if p := g.owned[c.key]; p != nil && p.owner == c.owner {
			if p.offline = !stored && (leaderless(c.err) || errors.Is(c.err, context.DeadlineExceeded)); stored {
				p.committed = max(p.committed, c.offset)
			}
		}
		g.mu.Unlock()
		if stored {
			continue
		}
		g.onRejected(c)
		failed = append(failed, fmt.Errorf("topic %q partition %d: %w", c.key.topic, c.key.number,
			c.err))
	}
	return errors.Join(failed...)
}

// onRejected handles a rejected commit.
func (g *GroupConsumer) onRejected(c committed) {
	if staleMetadata(c.err) || c.noWait {
		g.client.cluster.RefreshLater(c.key.topic)
	}
	// A closed member keeps its partitions, so that a repeated commit fails too.
	if errors.Is(c.err, ErrStaleEpoch) && g.ctx.Err() == nil {
		g.drop([]partKey{c.key}, c.owner)
	}
}

// trimmed reports whether a commit was rejected because its offset has been deleted from the log,
// so there is nothing to return to.
func trimmed(err error, offset int64) bool {
	var rejection *proto.Error
	return errors.Is(err, ErrOffsetOutOfRange) && errors.As(err, &rejection) &&
		rejection.Offsets != nil && offset < rejection.Offsets.Earliest
}

// autoCommit commits periodically. A failed commit is retried at the next interval. It also wakes a waiting read when an
// open message may be overdue.
func (g *GroupConsumer) autoCommit() {
	ticker := time.NewTicker(cmp.Or(g.config.commit, commitIntervalDefault))
	defer ticker.Stop()
	var wait waitState
	failures := 0
	for waitFor(g.ctx, ticker.C) == nil {
		ctx, cancel := context.WithTimeout(g.ctx, max(g.config.commit, 5*time.Second))
		err := g.sendCommits(ctx, g.periodicCommits())
		cancel()
		if err == nil {
			failures = 0
			g.client.waits.resumed(&wait)
		} else if g.ctx.Err() == nil {
			failures++
			g.client.waits.retrying(&wait, activity{verb: "committing", group: g.group}, err, failures > 1)
		}
	}
}

// periodicCommits returns the commits that all partitions need. Nobody waits for them, so the broker may defer them.
func (g *GroupConsumer) periodicCommits() []commit {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.atHand.isDue(time.Now()) {
		g.event()
	}
	commits := g.uncommitted(nil, false)
	for i := range commits {
		commits[i].deferrable = true
	}
	return commits
}

// commitStarts commits the start offset of partitions that have no committed offset, unless the
// group starts at the first record. Otherwise the group would show lag for records that it never
// intends to read, and the next member would start over at the latest record. After a failure, the
// periodic commits and Close store them.
func (g *GroupConsumer) commitStarts(ctx context.Context, got []taking) {
	if g.config.onlyExplicit {
		return
	}
	var commits []commit
	g.mu.Lock()
	for _, t := range got {
		// Skip partitions that were repositioned by a seek.
		if p := g.owned[t.key]; p != nil && p.owner == t.owner && p.committed < 0 && !p.sought &&
			p.processed >= 0 && (p.began > t.found.LogStartOffset || p.began >= 0 && g.config.start.kind == startLatest) {
			p.storesStart = true
			commits = append(commits, commit{key: t.key, owner: p.owner, offset: p.began, epoch: -1})
		}
	}
	g.mu.Unlock()
	bound, cancel := context.WithTimeout(ctx, g.config.rebalance/4)
	defer cancel()
	_ = g.sendCommits(bound, commits)
}

// commitSkipped commits the offset after a gap before the gap is reported, so that a program that
// exits on the error does not get it again on every restart. It does so only
// if all earlier records are finished.
func (g *GroupConsumer) commitSkipped(ctx context.Context, about *PartitionError) {
	key := partKey{about.Topic, about.Partition}
	g.mu.Lock()
	p := g.owned[key]
	if p == nil || g.config.onlyExplicit || about.Stopped || about.Next <= p.committed || about.Next > p.automaticCommit().offset {
		g.mu.Unlock()
		return
	}
	c := commit{key: key, owner: p.owner, offset: about.Next, epoch: -1}
	g.mu.Unlock()
	bound, cancel := context.WithTimeout(ctx, g.config.rebalance/4)
	defer cancel()
	_, _ = g.commitExactly(bound, c) // on failure, the gap is reported again
}
