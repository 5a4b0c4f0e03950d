package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/admin/jobarchive"
	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// An import never makes a finished job unfinished, so a group that was reset at the source must be reset at the
// destination too. The metadata of its offset there says which of the source's resets it follows.

const originPrefix = "pulsectl-mirror jobs="

func originOf(s *jobstate.State) string {
	return fmt.Sprintf("%s%x.%d", originPrefix, s.Identity, s.Epoch)
}

// jobs is a queue group's state in one of the source's partitions.
type jobs struct {
	*jobstate.State
	archived []jobarchive.Job
}

// exportJobs returns nil if the group is not a queue group in the partition.
func (r *stateReader) exportJobs(ctx context.Context, p *partition, group string) (*jobs, error) {
	from := r.atSource(r.locate(p))
	s, err := from.Export(ctx, group)
	if s == nil {
		return nil, err
	} else if s.Archived == 0 {
		return &jobs{State: s}, nil
	}
	a := &r.archivesOf(p, group).source
	if err := a.update(ctx, from, group, s); err != nil {
		return nil, err
	}
	return &jobs{s, slices.DeleteFunc(slices.Clone(a.jobs), func(job jobarchive.Job) bool { return s.IsDead(job.Offset) })}, nil
}

// readJobs adds the states of their jobs to the queue groups. If that fails for a partition, it removes the
// group's commit, because copying an offset would erase the states at the destination.
func (r *stateReader) readJobs(ctx context.Context) {
	type task struct {
		group     *sourceGroup
		partition *partition
	}
	var tasks []task
	r.mu.Lock()
	for _, g := range r.checkpoint.groups {
		if !g.queue || g.share {
			continue
		}
		g.jobs = map[partitionKey]*jobs{}
		for key, committed := range g.commits {
			p := r.runningPartition(key)
			if p == nil {
				delete(g.commits, key)
			} else if s := p.jobs[g.name]; s != nil && committed.offset == p.watermark && s.Committed() == p.watermark &&
				s.Start() >= max(p.watermark, p.skippedTo) && s.Archived == 0 {
				g.jobs[key] = s // the group is idle, and has no dead jobs that could have been requeued or discarded
			} else {
				tasks = append(tasks, task{g, p})
			}
		}
	}
	r.mu.Unlock()
	eachInParallel(parallelGroupsMax, tasks, func(t task) {
		s, err := r.exportJobs(ctx, t.partition, t.group.name)
		r.mu.Lock()
		defer r.mu.Unlock()
		t.partition.hasJobs = t.partition.hasJobs || s != nil || err != nil
		if key := t.partition.key; s != nil {
			t.group.jobs[key] = s
		} else if err != nil {
			delete(t.group.commits, key)
			t.group.jobs[key] = nil
			t.group.err = fmt.Errorf("cannot read its jobs in topic %s partition %d: %w", core.Quote(key.topic), key.number, err)
		}
	})
}

// takeJobs removes the commits for which the group has the states of its jobs, and returns their partitions.
// A provisional commit stays if it erases no states at the destination.
func (m *Mirror) takeJobs(ctx context.Context, c *checkpoint, g *sourceGroup, commits map[partitionKey]commit) (keys []partitionKey) {
	for _, key := range slices.Collect(maps.Keys(commits)) {
		if s := g.jobs[key]; s != nil && !(c.provisional && s.Archived == 0 && m.hasOnlyOffset(ctx, g.name, key)) {
			delete(commits, key)
			keys = append(keys, key)
		}
	}
	return keys
}

// hasOnlyOffset reports whether a reset to its offset would restore a group's state at the destination.
func (m *Mirror) hasOnlyOffset(ctx context.Context, group string, key partitionKey) bool {
	s, err := m.atDestination(key).Export(ctx, group)
	return err == nil && s != nil && s.Archived == 0 && len(s.Layout.Filters) <= 1 &&
		!slices.ContainsFunc(s.Levels, func(l jobstate.Level) bool { return l.Next > s.Start() })
}

// jobWriter writes the states of one group's jobs.
type jobWriter struct {
	*Mirror
	group    string
	confirm  confirmer
	starting sync.RWMutex // starting the group gives it a member for a moment
}

// copyJobs writes a safe checkpoint's jobs, and returns in how many partitions the destination is further ahead.
func (m *Mirror) copyJobs(ctx context.Context, c *checkpoint, g *sourceGroup, keys []partitionKey,
	previous map[partitionKey]commit, confirm confirmer) (int, error) {
	var ahead atomic.Int64
	w := &jobWriter{Mirror: m, group: g.name, confirm: confirm}
	err := inParallel(parallelMax, keys, func(key partitionKey) error {
		var copied *jobs
		m.mu.Lock()
		p, want := m.runningPartition(key), g.jobs[key]
		if p != nil {
			copied = p.jobs[g.name]
		}
		m.mu.Unlock()
		if p == nil || copied != nil && originOf(copied.State) == originOf(want.State) && copied.Has(want.State) &&
			slices.Equal(copied.archived, want.archived) {
			return nil
		}
		isAhead, err := w.write(ctx, p, want, !c.overtaken && m.wasSetBack(g, key, g.commits[key].offset, previous))
		if errors.Is(err, pulsemq.ErrGroupFull) && m.mode == modePromote {
			m.warn("promoting a group that will repeat some finished jobs", err, "group", g.name)
		} else if err != nil {
			return err
		}
		if isAhead {
			ahead.Add(1)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		if p.jobs == nil {
			p.jobs = map[string]*jobs{}
		}
		p.jobs[g.name] = want
		return nil
	})
	return int(ahead.Load()), err
}

// write brings one partition up to date. A group that is further ahead may have moved to the destination, so it
// is set back only if the source was. The lowered argument is set if this process has seen that happen.
func (w *jobWriter) write(ctx context.Context, p *partition, want *jobs, lowered bool) (ahead bool, _ error) {
	request, cancel := w.request(ctx)
	offsets, err := w.admin.ReadGroupOffsets(request, w.group, map[string][]uint32{p.key.topic: {uint32(p.key.number)}})
	if cancel(); err != nil {
		return false, err
	}
	o, to := offsets[0], w.atDestination(p.key)
	stored, err := to.Export(ctx, w.group)
	if err != nil {
		return false, err
	}
	_, safe := parseStored(&o)
	ahead = safe > max(want.Committed(), o.LogStartOffset)
	follows := stored != nil && o.Metadata == originOf(want.State) && stored.Accepts(want.State)
	sourceReset := lowered || strings.HasPrefix(o.Metadata, originPrefix) && o.Metadata != originOf(want.State)
	if follows && stored.Has(want.State) && stored.Archived+want.Archived == 0 || !follows && ahead && !sourceReset {
		return ahead, nil
	}
	if err := w.checkIdle(ctx, p.key.topic); err != nil {
		return false, err
	}
	if !follows {
		if err := w.reset(ctx, p, o, want); err != nil {
			return false, err
		}
		if stored, err = to.Export(ctx, w.group); err != nil {
			return false, err
		}
		ahead, o.OwnerEpoch = false, o.OwnerEpoch+1
	}
	if stored == nil || stored.Epoch > o.OwnerEpoch {
		return false, pulsemq.ErrStaleEpoch.Errorf("another process has reset the group")
	}
	if stored.Archived+want.Archived > 0 {
		return ahead, w.importWithArchive(ctx, p, stored, want)
	}
	return ahead, to.Import(ctx, w.group, stored, want.State)
}

func (w *jobWriter) sourceOf(p *partition) jobstate.Partition {
	return (&stateReader{Mirror: w.Mirror}).atSource(w.locate(p))
}

// checkIdle fails if the topic has been promoted, or if the group is in use at the destination.
func (w *jobWriter) checkIdle(ctx context.Context, topic string) error {
	if _, err := w.confirm(topic); err != nil {
		return err
	}
	w.starting.RLock()
	defer w.starting.RUnlock()
	ctx, cancel := w.request(ctx)
	defer cancel()
	switch d, err := w.admin.DescribeGroup(ctx, w.group); {
	case errors.Is(err, pulsemq.ErrUnknownGroup):
		return nil
	case err == nil && !w.isIdle(&d, topic):
		return pulsemq.ErrGroupNotEmpty
	default:
		return err
	}
}

// reset starts the group at the source's oldest waiting or dead job.
func (w *jobWriter) reset(ctx context.Context, p *partition, o pulsemq.GroupOffset, want *jobs) error {
	// A faster mirror may have followed a reset that is newer than the checkpoint.
	now, err := w.sourceOf(p).Export(ctx, w.group)
	if err != nil {
		return err
	} else if now == nil || originOf(now) != originOf(want.State) {
		return errSuperseded
	}
	w.starting.Lock()
	defer w.starting.Unlock()
	ctx, cancel := w.request(ctx)
	defer cancel()
	stored, err := w.atDestination(p.key).Export(ctx, w.group)
	if err == nil && stored == nil {
		_, err = w.admin.CreateQueue(ctx, pulsemq.QueueSpec{Name: p.key.topic, Group: w.group, KeepTopic: true})
	}
	if err != nil {
		return err
	}
	w.skipDeleted(w.group, &o, now.Start()) // the source may have finished the jobs since the checkpoint
	o.Committed, o.Metadata = max(want.Start(), o.LogStartOffset), originOf(want.State)
	return w.replaceOffsets(ctx, w.group, []pulsemq.GroupOffset{o})
}
