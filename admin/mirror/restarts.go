package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A group starts over at the source if it is deleted and created again, or if some of its offsets are deleted. Its
// old offsets at the destination would then skip messages. The destination marks the offsets that a mirror has written,
// so a mirror can replace them even if it has not seen the deletion. A group that has advanced there keeps all offsets.

var errOtherKind = errors.New("it is a queue group at one site and a consumer group at the other; leave it out with --exclude-group, or give up its progress at the destination by stopping its clients and running pulsectl group delete there")

// restartCheck compares the groups of one checkpoint with their copies.
type restartCheck struct {
	*Mirror
	checkpoint *checkpoint
	confirm    confirmer
	listed     func() (map[string]*sourceGroup, error) // the source's groups after the checkpoint
}

// groupForm is the kind of a source's group. That counts only once the group has offsets in a mirrored topic.
type groupForm struct{ queue, hasOffsets bool }

// mayHaveRestarted reports whether a group is new to this process, has changed its form, or has lost an offset.
func (m *Mirror) mayHaveRestarted(g *sourceGroup, form groupForm) bool {
	if last, compared := m.compared[g.name]; !compared || last != form {
		return true
	}
	for key := range m.copied[g.name] {
		if !g.hasOffset(key) {
			return true
		}
	}
	return false
}

// mayBeRestored reports whether a partition of the source may lack messages that were copied. The source may then have
// been restored from an older state, and its groups' offsets prove nothing. A safe checkpoint rules that out.
func (m *Mirror) mayBeRestored(c *checkpoint) bool {
	if !c.provisional {
		return false
	}
	if m.stoppedTopic() != "" || !m.completeWatermarks(c) {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.topics {
		if t.state == StateUnreadable || slices.ContainsFunc(t.partitions, func(p *partition) bool { return !p.hasCopied(0) }) {
			return true
		}
	}
	return false
}

// follow removes the parts of a group's copy that the source no longer has. It returns the offsets that were last copied,
// which wasSetBack needs. They are those in previous, unless the destination has a record of them.
func (r *restartCheck) follow(ctx context.Context, g *sourceGroup, previous map[partitionKey]commit) (map[partitionKey]commit, error) {
	ctx, cancel := r.request(ctx)
	defer cancel()
	reads := r.mirroredCommits(g, r.checkpoint)
	d, err := r.admin.DescribeGroup(ctx, g.name)
	if errors.Is(err, pulsemq.ErrUnknownGroup) || lasting(err) && len(reads) == 0 { // it may be unrelated to the mirror
		return previous, nil
	}
	otherKind := g.queue != (d.Kind == pulsemq.GroupQueue)
	if err != nil || g.queue && !otherKind || otherKind && len(reads) == 0 {
		return previous, err
	}
	offsets, err := r.admin.GroupOffsetsIn(ctx, g.name, "")
	if err != nil || len(offsets) == 0 || slices.ContainsFunc(offsets, func(o pulsemq.GroupOffset) bool { return !r.isIdle(&d, o.Topic) }) {
		return previous, err
	}
	if otherKind {
		if err := r.deleteCopy(ctx, g, &d, offsets); err != nil {
			return previous, err
		}
		return nil, nil
	}
	last, deleted := map[partitionKey]commit{}, map[partitionKey]commit{}
	maps.Copy(last, previous)
	for _, o := range offsets {
		key := partitionKey{o.Topic, int32(o.Partition)}
		switch {
		case o.Committed <= o.LogStartOffset || !r.isMirrored(key): // the first kind skips nothing
		case r.isCopy(g.name, &o):
			if last[key] = (commit{o.Committed, o.Metadata}); !g.hasOffset(key) {
				deleted[key] = commit{offset: -1}
			}
		case o.Committed > g.commits[key].offset:
			return previous, nil
		}
	}
	if len(deleted) == 0 {
		return last, nil
	}
	if still, err := r.isStillListed(g); !still { // the deletion of a whole group is not copied
		return last, err
	}
	return last, r.copyNegativeCommits(ctx, g, deleted, last, r.confirm) // clients read -1 as no offset
}

// isMirrored reports whether a partition is running, and still existed after the groups were read.
func (r *restartCheck) isMirrored(key partitionKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.checkpoint.watermarks[key]
	return known && r.runningPartition(key) != nil
}

// isCopy reports whether an offset in a mirrored partition is not the destination's own progress.
func (r *restartCheck) isCopy(group string, o *pulsemq.GroupOffset) bool {
	held := r.holds(o.Topic, group)
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.topics[o.Topic]
	return t != nil && (o.Replaced || held && t.role.returning)
}

// isStillListed reports whether the source has a group, with the kind that it has in the checkpoint.
func (r *restartCheck) isStillListed(g *sourceGroup) (bool, error) {
	groups, err := r.listed()
	if now := groups[g.name]; now != nil && now.queue == g.queue {
		return true, nil
	}
	return false, err
}

// deleteCopy deletes a group of the other kind at the destination, if that has only copied state.
func (r *restartCheck) deleteCopy(ctx context.Context, g *sourceGroup, d *pulsemq.GroupDescription, offsets []pulsemq.GroupOffset) error {
	topics := map[string]bool{}
	for _, o := range offsets {
		isCopy := o.Committed < 0 || r.isCopy(g.name, &o)
		if d.Kind == pulsemq.GroupQueue { // finishing jobs doesn't clear the mark
			isCopy = r.holds(o.Topic, g.name) && (o.Replaced || isCopy || o.Committed <= o.LogStartOffset)
		}
		if !isCopy || !r.isMirrored(partitionKey{o.Topic, int32(o.Partition)}) {
			return errOtherKind
		}
		topics[o.Topic] = true
	}
	if still, err := r.isStillListed(g); !still {
		return errors.Join(errOtherKind, err)
	}
	for _, t := range r.sortedTopics() {
		if !topics[t.name] {
			continue
		}
		if _, err := r.confirmMirror(ctx, t); err != nil { // a deletion has no epoch that a promotion could outdate
			return errors.Join(errOtherKind, err)
		}
	}
	if err := r.admin.DeleteGroup(ctx, g.name); err != nil && !errors.Is(err, pulsemq.ErrUnknownGroup) {
		return fmt.Errorf("%w: %v", errOtherKind, err)
	}
	r.options.Log.Info("replacing the copy of a group, because the source has recreated it as another kind", "group", g.name)
	r.mu.Lock()
	defer r.mu.Unlock()
	for p := range r.running {
		delete(p.jobs, g.name)
		delete(p.archives, g.name)
	}
	return nil
}
