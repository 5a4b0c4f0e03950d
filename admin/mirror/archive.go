package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/admin/jobarchive"
	"github.com/pulsemq/pulsemq/admin/jobstate"
	"github.com/pulsemq/pulsemq/proto"
)

// The source moves old dead jobs to an archive, and then deletes their messages (ADR 21). The mirror adds such a
// job to the destination's archive before it ends the job or deletes its message there.

var errArchiveChanged = errors.New("the source's archived jobs have changed while they were being copied")

// archive lists a group's archived jobs in one cluster. Its jobs are never modified.
type archive struct {
	origin string
	jobs   []jobarchive.Job
	next   int64
}

// archives is what the mirror last read of a group's archives in a partition.
type archives struct{ source, destination archive }

// update adds the new jobs and removes those that have ended. The group has the state s.
func (a *archive) update(ctx context.Context, p jobstate.Partition, group string, s *jobstate.State) error {
	list := archive{a.origin, slices.Clip(a.jobs), a.next}
	if list.origin != originOf(s) {
		list = archive{origin: originOf(s)}
	}
	// The last step is always to read the end of the archive, because jobs may move there.
	for pruned := false; ; pruned = true {
		next, count, err := jobarchive.List(ctx, p, group, list.next, func(job jobarchive.Job) { list.jobs = append(list.jobs, job) })
		if err != nil {
			return err
		}
		switch listed := int64(len(list.jobs)); {
		case listed == count, list.next == 0, pruned && listed > count:
			*a = archive{list.origin, list.jobs, next}
			return nil
		case listed < count: // the archive has lost jobs, or has been restored
			list = archive{origin: list.origin}
			continue
		}
		list.next = next
		if list.jobs, err = jobarchive.Remaining(ctx, p, group, list.jobs); err != nil {
			return err
		}
	}
}

// without returns the pages of the jobs that none of the other lists has, by offset.
func without(jobs []jobarchive.Job, others ...[]jobarchive.Job) map[int64]int64 {
	left := map[int64]int64{}
	for _, job := range jobs {
		left[job.Offset] = job.Page
	}
	for _, job := range slices.Concat(others...) {
		delete(left, job.Offset)
	}
	return left
}

func (m *Mirror) archivesOf(p *partition, group string) *archives {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.archives == nil {
		p.archives = map[string]*archives{}
	}
	if p.archives[group] == nil {
		p.archives[group] = new(archives)
	}
	return p.archives[group]
}

// importWithArchive is jobstate.Partition.Import for a group that has archived jobs in either cluster.
func (w *jobWriter) importWithArchive(ctx context.Context, p *partition, stored *jobstate.State, want *jobs) error {
	a, from, to := w.archivesOf(p, w.group), w.sourceOf(p), w.atDestination(p.key)
	if err := w.addMissing(ctx, p, stored, want); err != nil {
		return err
	}
	if err := to.Import(ctx, w.group, stored, want.State); err != nil || len(without(a.destination.jobs, want.archived)) == 0 {
		return err
	}
	// A faster mirror may have added jobs that are newer than the checkpoint.
	if err := a.source.update(ctx, from, w.group, want.State); err != nil {
		return err
	}
	ended := without(a.destination.jobs, want.archived, a.source.jobs)
	offsets := slices.Sorted(maps.Keys(without(slices.Concat(a.destination.jobs, want.archived))))
	for len(offsets) > 0 {
		n := 0 // one request discards neighbors that have no other job between them
		for ; n < len(offsets); n++ {
			if _, has := ended[offsets[n]]; !has || want.Lists(offsets[0], offsets[n]+1) {
				break
			}
		}
		if n > 0 {
			request, cancel := w.request(ctx)
			_, err := w.admin.DiscardDead(request, w.group, p.key.topic, to.Number, offsets[0], offsets[n-1]+1)
			if cancel(); err != nil {
				return err
			}
		}
		offsets = offsets[max(1, n):]
	}
	return nil
}

// copyArchives adds the archived jobs of a checkpoint that isn't safe, so that their messages can be deleted.
func (m *Mirror) copyArchives(ctx context.Context, g *sourceGroup, keys []partitionKey) error {
	w := &jobWriter{Mirror: m, group: g.name}
	return inParallel(parallelMax, keys, func(key partitionKey) error {
		m.mu.Lock()
		p := m.runningPartition(key)
		m.mu.Unlock()
		if p == nil || len(g.jobs[key].archived) == 0 {
			return nil
		}
		stored, err := m.atDestination(key).Export(ctx, g.name)
		if stored != nil && stored.Archived == 0 { // resetting a provisional offset later would erase the archive
			if _, err := m.resetGroup(ctx, g.name, map[string]bool{key.topic: true}, true); err != nil {
				return err
			}
			stored, err = m.atDestination(key).Export(ctx, g.name)
		}
		if stored == nil {
			return err
		}
		return w.addMissing(ctx, p, stored, g.jobs[key])
	})
}

// addMissing adds the archived jobs that the destination lacks.
func (w *jobWriter) addMissing(ctx context.Context, p *partition, stored *jobstate.State, want *jobs) error {
	a, to := w.archivesOf(p, w.group), &jobarchive.Writer{Partition: w.atDestination(p.key), Group: w.group, Stored: *stored}
	err := a.destination.update(ctx, to.Partition, w.group, stored)
	missing := without(want.archived, a.destination.jobs)
	if err != nil || len(missing) == 0 {
		return err
	}
	_, _, err = jobarchive.Read(ctx, w.sourceOf(p), to.Group, slices.Min(slices.Collect(maps.Values(missing))),
		func(job jobarchive.Job, r *proto.Record) error {
			if _, wanted := missing[job.Offset]; !wanted {
				return nil
			}
			delete(missing, job.Offset)
			return to.Add(ctx, r)
		})
	if err == nil {
		err = to.Flush(ctx)
	}
	if err == nil && len(missing) > 0 { // a requeued job is a message that the checkpoint doesn't cover
		return errArchiveChanged
	}
	return err
}

// allowTrims lets the partitions delete the messages that a checkpoint's jobs no longer need.
func (m *Mirror) allowTrims(c *checkpoint) {
	starts := map[partitionKey]int64{}
	for _, g := range c.groups {
		for key, s := range g.jobs {
			if other, has := starts[key]; s == nil || g.jobsFailed && len(s.archived) > 0 {
				starts[key] = 0
			} else if !has || s.Start() < other {
				starts[key] = s.Start()
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.running {
		p.jobsStart, p.hasJobs = starts[p.key]
	}
}
