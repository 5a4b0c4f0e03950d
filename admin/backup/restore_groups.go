package backup

import (
	"context"
	"errors"
	"math"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// anyOwner lets a restore replace an offset, whoever has owned its partition.
const anyOwner = math.MaxInt64 - 1

// fitGroups adapts the groups to the records that a partition has, once all of them have been read.
func (p *restoredPartition) fitGroups() {
	for _, g := range p.topic.Groups {
		offset, has := g.Committed[p.number]
		if !has {
			continue
		}
		if next := p.Lost.skip(offset); next > offset {
			p.topic.warn("group %q skips %s in partition %d that the backup doesn't have", g.Name,
				words.Counted(next-offset, "offset"), p.number)
		}
		if s := g.states[p.number]; s != nil {
			p.fitJobs(s)
			offset = s.Start()
		}
		// Below the log start, a consumer's reset policy could skip the restored messages.
		g.Committed[p.number] = min(max(offset, p.logStart()), p.Next)
	}
}

// fitJobs removes the jobs that have no record. It also moves each priority level past the gap that it is in,
// because a group can requeue only the archived jobs that it has passed.
func (p *restoredPartition) fitJobs(s *jobstate.State) {
	for i := range s.Levels {
		l := &s.Levels[i]
		if l.Next = p.present.first(l.Next, p.Next); i > 0 {
			s.Layout.Levels[i] = p.present.first(s.Layout.Levels[i], p.Next)
		}
		var kept []proto.JobRange
		for _, r := range l.Jobs {
			for part := range p.present.within(r.BaseOffset, r.NextOffset) {
				r.BaseOffset, r.NextOffset = part.Base, part.Next
				kept = append(kept, r)
			}
		}
		l.Jobs = kept
	}
}

// restoreGroup stores a group's offsets and the states of its jobs.
func (j *Job) restoreGroup(ctx context.Context, t *Topic, g Group) error {
	if err := j.restoreOffsets(ctx, t.Name, g); err != nil {
		return err
	}
	for number, want := range g.states {
		p, stored, err := j.storedJobs(ctx, t, g.Name, number)
		if err == nil {
			err = p.Import(ctx, g.Name, stored, want)
		}
		if errors.Is(err, pulsemq.ErrGroupFull) {
			t.warn("some finished jobs may run again: %v", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (j *Job) restoreOffsets(ctx context.Context, topic string, g Group) error {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	if g.Queue {
		// The topic exists, so this only adds the group. It waits until every partition knows the
		// queue group: an offset alone would not make retention wait for the group's jobs.
		_, err := j.Client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: topic, Group: g.Name, KeepTopic: true})
		if err != nil {
			return err
		}
	}
	var offsets []pulsemq.GroupOffset
	for number, offset := range g.Committed {
		offsets = append(offsets, pulsemq.GroupOffset{Topic: topic, Partition: number, Committed: offset, OwnerEpoch: anyOwner})
	}
	for number, offset := range g.Negative {
		offsets = append(offsets, pulsemq.GroupOffset{Topic: topic, Partition: number, Committed: -1, NegativeCommit: offset,
			OwnerEpoch: anyOwner})
	}
	return j.Client.Admin().ReplaceGroupOffsets(ctx, g.Name, offsets)
}

// storedJobs returns the current state of a group that is being restored.
func (j *Job) storedJobs(ctx context.Context, t *Topic, group string, number uint32) (jobstate.Partition, *jobstate.State, error) {
	p := jobstate.Native(j.Client.Admin(), t.Name, number, j.Timeout)
	stored, err := p.Export(ctx, group)
	if err == nil && stored == nil {
		err = errors.New("the group was deleted during the restore")
	}
	return p, stored, err
}
