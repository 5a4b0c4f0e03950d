package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strconv"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// readJobs adds the states of a queue group's jobs in one partition.
func (j *Job) readJobs(ctx context.Context, g *Group, topic string, number uint32) error {
	s, err := jobstate.Native(j.Client.Admin(), topic, number, j.Timeout).Export(ctx, g.Name)
	if s != nil {
		g.Jobs[number], g.states[number] = s.Encode(), s
	}
	return err
}

// decodeJobs verifies and decodes the states of a topic's jobs.
func (t *Topic) decodeJobs() (err error) {
	for i := range t.Groups {
		g := &t.Groups[i]
		g.states = map[uint32]*jobstate.State{}
		for number, encoded := range g.Jobs {
			if g.states[number], err = jobstate.Decode(encoded); err != nil {
				return fmt.Errorf("group %q in partition %d: %w", g.Name, number, err)
			}
		}
	}
	return nil
}

func hasStates(groups []Group) bool {
	return slices.ContainsFunc(groups, func(g Group) bool { return len(g.states) > 0 })
}

// renumbering translates the offsets of a backup to those of the restored partition.
type renumbering []movedRange

// movedRange is a range of a backup's offsets, with its first offset after the restore.
type movedRange struct {
	Range
	to int64
}

func (r *renumbering) add(from, to, count int64) {
	if n := len(*r); n > 0 && (*r)[n-1].Next == from {
		(*r)[n-1].Next += count
	} else {
		*r = append(*r, movedRange{Range{from, from + count}, to})
	}
}

// translate returns the new offset of the first restored record at or after an offset. The list must begin with
// an empty range that has the partition's first offset.
func (r renumbering) translate(offset int64) int64 {
	i := sort.Search(len(r), func(i int) bool { return r[i].Base >= offset })
	i = max(0, i-1)
	return r[i].to + min(offset, r[i].Next) - r[i].Base
}

// warnOfSkipped warns if a restore moves a group forward, because the backup lacks the messages at its offset.
func (t *Topic) warnOfSkipped(group string, number uint32, offset int64) {
	next := offset
	for _, lost := range t.Partitions[number].Lost {
		if lost.Base <= next {
			next = max(next, lost.Next)
		}
	}
	if next > offset {
		t.warn("group %q skips %s in partition %d that the backup doesn't have", group, words.Counted(next-offset, "offset"), number)
	}
}

func (j *Job) setMirror(ctx context.Context, t *Topic, on bool) error {
	return j.alterTopic(ctx, t, pulsemq.TopicChange{Set: map[string]string{proto.TopicConfigMirror: strconv.FormatBool(on)}})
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

// restoreJobs imports the states of a group that has been reset to their start.
func (j *Job) restoreJobs(ctx context.Context, t *Topic, g Group) error {
	for number, want := range g.states {
		p, stored, err := j.storedJobs(ctx, t, g.Name, number)
		if err == nil {
			err = p.Import(ctx, g.Name, stored, want)
		}
		if errors.Is(err, pulsemq.ErrGroupFull) {
			t.warn("some finished jobs may run again: %v", err)
		} else if err != nil {
			return fmt.Errorf("group %q: %w", g.Name, err)
		}
	}
	return nil
}

// priorityCheck finds out whether records' priority headers are in effect. A Kafka producer's are not. If a
// restore activated one, its job would move to a priority level that has already passed it.
type priorityCheck struct {
	read    func(offset int64) ([]byte, error)
	batches []byte // from the last record's batch on
}

// inert reports whether a record has a priority header without effect. Records must be in offset order.
func (c *priorityCheck) inert(r *pulsemq.Record) (_ bool, err error) {
	for reread := false; r.Priority() != 0; {
		if len(c.batches) == 0 {
			if reread { // the record has been deleted
				return false, nil
			}
			if c.batches, err = c.read(r.Offset); len(c.batches) == 0 {
				return false, err
			}
			reread = true
		}
		b, rest, err := proto.NextBatch(c.batches)
		if err != nil || b.NextOffset() > r.Offset {
			return err == nil && !b.HasAttributes(), err
		}
		c.batches = rest
	}
	return false, nil
}

// renumberJobs translates all offsets of a state. The translation must preserve their order.
func renumberJobs(s *jobstate.State, translate func(int64) int64) {
	for i := range s.Layout.Filters {
		f := &s.Layout.Filters[i]
		if f.FromOffset = translate(f.FromOffset); f.UntilOffset != math.MaxInt64 {
			f.UntilOffset = translate(f.UntilOffset)
		}
	}
	for i := range s.Levels {
		l := &s.Levels[i]
		if l.Next = translate(l.Next); i > 0 {
			s.Layout.Levels[i] = translate(s.Layout.Levels[i])
		}
		for j, r := range l.Jobs {
			l.Jobs[j].BaseOffset, l.Jobs[j].NextOffset = translate(r.BaseOffset), translate(r.NextOffset)
		}
		l.Jobs = slices.DeleteFunc(l.Jobs, func(r proto.JobRange) bool { return r.BaseOffset == r.NextOffset })
	}
}
