package restore

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

// source is the restore point from which a partition is restored.
type source struct {
	point.Key
	*point.Reader
	encoded []byte
	// stored lists the objects without the help of newPages, which are not in the bucket yet.
	stored   object.Entries
	newPages []object.Page
	// downloaded has the objects and pages that were read to fill the log.
	downloaded []object.HeldRange
}

// chooseSource returns the best restore point that the bucket offers, or nil if it has no records.
func (p *partition) chooseSource(ctx context.Context) (s *source, _ error) {
	keys := slices.DeleteFunc(slices.Clone(p.keys), func(k point.Key) bool { return p.skips(k.Key) })
	for i := len(keys) - 1; i >= 0 && s == nil; i-- {
		p.epoch = max(p.epoch, keys[i].Epoch)
		err := p.download(ctx, keys[i].Key, keys[i].Size, func(b []byte) (err error) {
			s, err = p.newSource(keys[i], b)
			return err
		})
		if errors.Is(err, object.ErrCorrupt) {
			p.warn("The restore point %s is corrupt.", keys[i].Key)
		} else if err != nil {
			return nil, blame(err, keys[i].Key, true)
		} else if i > 0 && (p.dry() || p.options.Verify) {
			p.checkSpare(ctx, keys[i-1])
		}
	}
	// An operator who skips a restore point distrusts the history that it is from, and so its objects.
	if len(keys) < len(p.keys) || core.IsCoordinatorTopic(p.topic.Name) || !p.mayHaveLaterObjects(s) {
		return s, nil
	}
	return p.extend(ctx, s)
}

// checkSpare warns if the restore point before the chosen one is corrupt. The restore doesn't need it, and
// a live cluster may have just deleted it, so other errors don't count.
func (p *partition) checkSpare(ctx context.Context, spare point.Key) {
	err := p.download(ctx, spare.Key, spare.Size, func(b []byte) error {
		_, err := p.newSource(spare, b)
		return err
	})
	if errors.Is(err, object.ErrCorrupt) {
		p.warn("The spare restore point %s is corrupt. The restore doesn't need it.", spare.Key)
	}
}

func (p *partition) newSource(key point.Key, b []byte) (*source, error) {
	r, err := point.NewReader(p.topic.Topic, p.id, key.PointName, b)
	if err != nil {
		return nil, err
	}
	s := &source{Key: key, Reader: r, encoded: b}
	if r.Manifest != nil {
		s.stored = r.Manifest.Entries
	}
	return s, nil
}

// mayHaveLaterObjects reports whether a lost restore point may have listed objects that s, which may be
// nil, does not. The objects after the newest restore point are left out, because the committed offsets
// and the other partitions of that moment don't know about their records.
func (p *partition) mayHaveLaterObjects(s *source) bool {
	if s == nil {
		// Once tiering is off, only a log that offloads keeps its objects.
		return len(p.keys) > 0 || p.offloads() || p.tiered()
	}
	newest := p.keys[len(p.keys)-1]
	// From core.LevelJobs on, every leader keeps two restore points. The last one before tiering was
	// turned off may lack objects whose records have been offloaded.
	return s.Epoch != newest.Epoch || s.Index != newest.Index || !p.tiered() && s.Manifest.Offloads ||
		len(p.keys) == 1 && p.Snapshot.State.FeatureLevel() >= core.LevelJobs
}

func (p *partition) offloads() bool {
	_, isSchedule := proto.ScheduledFor(p.topic.Name)
	return !isSchedule && !p.topic.Config.Cleanup.Compacts()
}

func (p *partition) tiered() bool {
	if name, isSchedule := proto.ScheduledFor(p.topic.Name); isSchedule {
		target := p.Snapshot.State.View().TopicByName(name)
		return target != nil && target.Config.Remote.Enabled
	}
	return p.topic.Config.Remote.Enabled
}

// extend adds the later objects to a restore point, which may be nil.
func (p *partition) extend(ctx context.Context, older *source) (*source, error) {
	state, m := &format.State{}, &object.Manifest{Offloads: p.offloads()}
	if older != nil {
		state, m = older.State(), older.Manifest.Clone()
	}
	later, last, err := p.laterObjects(ctx, state, m)
	if err != nil || later == nil {
		return older, err
	}
	if older == nil {
		state.LogStart = later[0].Base
		p.warn("It has no usable restore point, so its messages [%d, %d) are taken from its objects. Its groups and jobs start over, and recently deleted messages may be back.",
			later[0].Base, last.Next())
	} else {
		p.warn("Its newest restore point is lost, so it continues from %s. The messages [%d, %d) are taken from later objects.",
			older.Key.Key, state.NextOffset, last.Next())
	}
	for _, gap := range later.Gaps(max(m.Next, state.LogStart)) {
		p.warnOfLoss("No object has the offsets [%d, %d). Trim the topic past them.", gap.First, gap.Next)
	}
	paging := object.Paging{Partition: p.id, Cluster: p.clusterID, Nonce: p.salt}
	if !m.Offloads { // the log is filled before any new page is in the bucket
		paging.Entries = math.MaxInt
	}
	stored, pages := slices.Concat(m.Entries, later), []object.Page(nil)
	for _, e := range later {
		p.epoch = max(p.epoch, e.Epoch)
		pages = append(pages, m.Add(e, last.Index, paging)...)
	}
	name, b := point.Extend(p.topic.Topic, state, m, last)
	s, err := p.newSource(point.Key{PointName: name, BucketKey: core.BucketKey{
		Key: object.PointKey(p.clusterID, p.id, name), Modified: last.AppendTime / 1e6}}, b)
	if err == nil {
		s.stored, s.newPages = stored, pages
	}
	return s, err
}

// laterObjects returns the objects that follow a manifest, and their last frame. It returns none unless
// they end after the state.
func (p *partition) laterObjects(ctx context.Context, state *format.State,
	m *object.Manifest) (later object.Entries, last format.FrameHeader, _ error) {
	found, err := p.describe(ctx, p.options.Cluster, m.Next, math.MaxInt64)
	if err != nil {
		return nil, last, err
	}
	for {
		if later = point.Later(found, state, m); later == nil {
			return nil, last, nil
		}
		e := later[len(later)-1]
		err := p.download(ctx, e.Key(p.id), e.Size, func(b []byte) (err error) {
			last, err = object.Verify(b, p.id, &e)
			return err
		})
		if !point.Unusable(err) {
			return later, last, err
		}
		p.warnOfLoss("The object %s is left out: %v.", e.Key(p.id), err)
		found = slices.DeleteFunc(found, func(other object.Entry) bool { return other.Name == e.Name })
	}
}

// describe returns the entries of a cluster's objects and pages that end in (from, to]. It leaves out
// those that it cannot read.
func (p *partition) describe(ctx context.Context, cluster string, from, to core.Offset) (found object.Entries, _ error) {
	keys, err := listAfter(ctx, p.options.Store, object.DataPrefix(cluster, p.id), point.KeyAfter(cluster, p.id, from), false)
	if err != nil {
		return nil, err
	}
	for _, k := range keys {
		name, ok := object.ParseDataKey(cluster, p.id, k.Key)
		if !ok || name.Next > to || p.skips(k.Key) {
			continue
		}
		err := p.download(ctx, k.Key, object.DescribeBytes(k.Size), func(b []byte) error {
			e, err := object.Describe(b, p.topic.ID, p.id, object.Entry{Cluster: cluster, Name: name, Size: k.Size})
			if err == nil {
				found = append(found, e)
			}
			return err
		})
		if err != nil && !point.Unusable(err) {
			return nil, err
		}
	}
	return found, nil
}

// readPage returns a page's entries. If the page is lost, it recovers them from the objects themselves.
func (p *partition) readPage(ctx context.Context, s *source, page *object.Entry) (entries object.Entries, _ error) {
	lost := p.download(ctx, page.Key(p.id), page.Size, func(b []byte) (err error) {
		entries, err = object.ParsePage(b, p.id, page)
		return err
	})
	if !errors.Is(lost, object.ErrCorrupt) && !errors.Is(lost, core.ErrObjectMissing) {
		return entries, lost
	}
	var candidates object.Entries
	for _, cluster := range s.Manifest.Clusters(page) {
		found, err := p.describe(ctx, cluster, page.Base, page.StoredName().Next)
		if err != nil {
			return nil, err
		}
		candidates = append(candidates, found...)
	}
	if entries = s.Manifest.RebuildPage(page, candidates, s.State().LogStart); entries == nil {
		return nil, lost
	}
	p.warn("The list of objects in %s is missing or corrupt, but can be recovered from the objects themselves.", page.Key(p.id))
	return entries, nil
}
