package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/jobarchive"
	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// Archived holds the dead jobs that a topic's groups had archived at its last backup. Their messages may be gone
// from the log. Each record's headers have the job's group, partition and offset.
type Archived struct {
	Run  int              `json:"run"` // as in Scheduled; 0 if there were none
	File Partition        `json:"file"`
	Jobs map[uint32]int64 `json:"jobs"` // by partition
}

func (a *Archived) file(dir, topicID string) string {
	return filepath.Join(dir, topicID, fmt.Sprintf("archived-%d.batches", a.Run))
}

// archiveCopy writes a new file of a topic's archived jobs, which takes effect once the manifest refers to it.
type archiveCopy struct {
	Archived
	job    *Job
	topic  string
	path   string
	groups map[uint32][]*groupArchive // by partition
}

// groupArchive is the progress in one group's archive in one partition.
type groupArchive struct {
	name    string
	state   *jobstate.State
	encoded map[uint32][]byte // the group's Jobs in the manifest
	next    int64             // the jobs below this position in the archive have been copied
	copied  map[int64]bool    // by offset
}

// backUpArchived copies each group's archived jobs. It skips a job that the group's state in this backup
// lists as dead, because the job was archived after that state was read.
func (j *Job) backUpArchived(ctx context.Context, m *Manifest, groups map[pulsemq.TopicID][]Group) (map[pulsemq.TopicID]*archiveCopy, error) {
	all := map[pulsemq.TopicID]*archiveCopy{}
	topics, err := j.describe(ctx)
	for _, d := range topics {
		a := &archiveCopy{Archived: Archived{Run: 1, Jobs: map[uint32]int64{}}, job: j, topic: d.Name,
			groups: map[uint32][]*groupArchive{}}
		if before := m.topic(d.Name); before != nil {
			a.Run += before.Archived.Run
		}
		a.path, all[d.ID] = a.file(j.Dir, d.ID.String()), a
		if err := j.unlessDeleted(ctx, d.Name, d.ID, a.begin(ctx, groups[d.ID])); err != nil {
			return nil, fmt.Errorf("dead jobs of topic %s: %w", d.Name, err)
		}
	}
	return all, err
}

func (a *archiveCopy) begin(ctx context.Context, groups []Group) error {
	for _, group := range groups {
		for number, s := range group.states {
			g := &groupArchive{name: group.Name, state: s, encoded: group.Jobs, copied: map[int64]bool{}}
			if a.groups[number] = append(a.groups[number], g); s.Archived == 0 {
				continue
			}
			if err := a.add(ctx, number, g, func(offset int64) bool { return !s.IsDead(offset) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// latePassesMax limits how often addLate extends a copy that keeps losing messages to retention.
const latePassesMax = 4

// addLate follows the jobs whose messages were deleted before they could be copied. Such a job may have been
// archived, and its message then no longer counts as missed. A requeue appends a job to the log before it removes
// it from the archive, so extend is called after the archive has been read.
func (a *archiveCopy) addLate(ctx context.Context, number uint32, c *partitionCopy, extend func() error) error {
	saved := map[int64]bool{}
	for pass, followed := 0, 0; followed < len(c.lost); pass++ {
		followed = len(c.lost)
		hadJobs := false
		for _, g := range a.groups[number] {
			if c.lost[followed-1].Next <= g.state.Start() {
				continue
			}
			hadJobs = true
			if err := a.add(ctx, number, g, c.lost.contain); err != nil {
				return fmt.Errorf("dead jobs of group %q: %w", g.name, err)
			}
			for offset := range g.copied {
				if offset >= c.from && c.lost.contain(offset) {
					saved[offset] = true
				}
			}
		}
		if hadJobs && pass < latePassesMax {
			if err := extend(); err != nil {
				return err
			}
		}
	}
	c.missed -= int64(len(saved))
	return nil
}

// addSuperseded takes the sorted offsets of the messages whose keys get a tombstone. A restored log doesn't keep
// them. If the source has archived their jobs during the run, the backup archives them too.
func (a *archiveCopy) addSuperseded(ctx context.Context, number uint32, offsets []int64) error {
	superseded := func(offset int64) bool {
		_, found := slices.BinarySearch(offsets, offset)
		return found
	}
	for _, g := range a.groups[number] {
		if offsets[len(offsets)-1] < g.state.Start() {
			continue
		}
		if err := a.add(ctx, number, g, superseded); err != nil {
			return fmt.Errorf("dead jobs of group %q: %w", g.name, err)
		}
		for _, offset := range slices.Sorted(maps.Keys(g.copied)) {
			// A tombstone would inherit the state of a dead job in its gap.
			if superseded(offset) || g.state.IsDead(offset) {
				g.state.Finish(offset)
			}
		}
		g.encoded[number] = g.state.Encode()
	}
	return nil
}

// add appends the wanted jobs that the file doesn't have yet.
func (a *archiveCopy) add(ctx context.Context, number uint32, g *groupArchive, wanted func(offset int64) bool) error {
	var w *writer
	skipped := int64(math.MaxInt64)
	p := jobstate.Native(a.job.Client.Admin(), a.topic, number, a.job.Timeout)
	next, _, err := jobarchive.Read(ctx, p, g.name, g.next, func(job jobarchive.Job, r *proto.Record) (err error) {
		if g.copied[job.Offset] || !wanted(job.Offset) {
			skipped = min(skipped, job.Page)
			return nil
		}
		if w == nil {
			if w, err = a.open(); err != nil {
				return err
			}
		}
		record := pulsemq.Record{Offset: w.Next, Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			record.Headers = append(record.Headers, pulsemq.Header{Key: string(h.Key), Value: h.Value})
		}
		w.Next++
		a.Jobs[number]++
		g.copied[job.Offset] = true
		return w.add(&record, true)
	})
	if g.next = min(next, skipped); w != nil {
		err = errors.Join(err, w.close())
	}
	return err
}

func (a *archiveCopy) open() (*writer, error) {
	if err := a.job.files().MkdirAll(filepath.Dir(a.path)); err != nil {
		return nil, err
	}
	return newWriter(a.job.files(), a.path, &a.File)
}

// eachArchived calls visit for the archived jobs of the groups that are restored.
func (j *Job) eachArchived(t *Topic, visit func(deadletter.Provenance, *proto.Record) error) error {
	if t.Archived.Run == 0 {
		return nil
	}
	return readRecords(j.files(), t.Archived.file(j.Dir, t.ID), &t.Archived.File, func(r *proto.Record) error {
		job, err := deadletter.ParseProvenance(r.Headers)
		if err != nil || !slices.ContainsFunc(t.Groups, func(g Group) bool { return g.Name == job.Group }) {
			return err
		}
		return visit(job, r)
	})
}

// restoreArchived skips the jobs that an interrupted restore has stored.
func (j *Job) restoreArchived(ctx context.Context, t *Topic) error {
	type archiveName struct {
		group  string
		number uint32
	}
	w, read := new(jobarchive.Writer), map[archiveName]int64{}
	err := j.eachArchived(t, func(job deadletter.Provenance, r *proto.Record) error {
		if job.Group != w.Group || job.Partition != w.Number {
			p, stored, err := j.storedJobs(ctx, t, job.Group, job.Partition)
			if err = cmp.Or(err, w.Flush(ctx)); err != nil {
				return err
			}
			w = &jobarchive.Writer{Partition: p, Group: job.Group, Stored: *stored}
		}
		name := archiveName{job.Group, job.Partition}
		if read[name]++; read[name] <= w.Stored.Archived {
			return nil
		}
		return w.Add(ctx, r)
	})
	if err != nil {
		return err
	}
	return w.Flush(ctx)
}
