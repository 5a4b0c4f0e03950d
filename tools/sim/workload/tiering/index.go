package tiering

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/transfer"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// bucketIndex mirrors the bucket, which makes it cheap to check that nothing needed is missing.
type bucketIndex struct {
	run        *Run
	foreignIDs map[core.PartitionID]bool // of the other workloads' partitions
	checksums  map[string]uint32         // of every key that was ever stored
	data       map[dataKey]*storedData
	points     map[pointDir][]*storedPoint // in ascending order
	overtaken  map[pointDir]bool           // the highest restore point has been a clone's
	// lostPoints has the highest restore points at the time when the bucket was emptied.
	lostPoints map[pointDir]string
}

// dataKey identifies an object or a page.
type dataKey struct {
	pointDir
	object.Name
}

// pointDir identifies a partition's prefix.
type pointDir struct {
	cluster   string
	partition core.PartitionID
}

type storedData struct {
	body    []byte
	entries object.Entries // of a page, once it has been parsed
	byClone bool
	listed  bool // a committed manifest has reached it
}

type storedPoint struct {
	*world.BucketChange
	manifest    *object.Manifest
	start, next core.Offset
}

func newBucketIndex(r *Run) *bucketIndex {
	return &bucketIndex{run: r, foreignIDs: map[core.PartitionID]bool{}, checksums: map[string]uint32{}, data: map[dataKey]*storedData{},
		points: map[pointDir][]*storedPoint{}, overtaken: map[pointDir]bool{}}
}

// locate returns the prefix that a key is in, and the partition if clients use it.
func (c *bucketIndex) locate(key string) (dir pointDir, p *tieredPartition, ok bool) {
	dir.cluster, _, _ = strings.Cut(key, "/")
	dir.partition, ok = object.ParsePartitionKey(dir.cluster, key)
	for _, candidate := range c.run.partitions {
		if ok && candidate.id == dir.partition {
			p = candidate
		}
	}
	return dir, p, ok
}

// Observe checks the partition that a key belongs to.
func (c *bucketIndex) Observe(key string) {
	if _, p, _ := c.locate(key); p != nil {
		p.checkBucket()
	}
}

// Stored checks a put, and adds it to the index.
func (c *bucketIndex) Stored(put *world.BucketChange) {
	r, checksum := c.run, proto.CRC(put.Body)
	if before, known := c.checksums[put.Key]; known && before != checksum {
		r.Fail("%s is written with two different contents", put.Key)
	}
	c.checksums[put.Key] = checksum
	c.Observe(put.Key)
	dir, p, ok := c.locate(put.Key)
	if !ok {
		r.Count(eventSnapshot)
		r.twinClaimed = r.twinClaimed || put.ByClone
		return
	}
	var frames []byte
	if name, ok := object.ParseDataKey(dir.cluster, dir.partition, put.Key); !ok {
		frames = c.addPoint(dir, put, p != nil)
	} else if c.data[dataKey{dir, name}] == nil {
		c.data[dataKey{dir, name}] = &storedData{body: put.Body, byClone: put.ByClone}
		if len(put.Body) > object.HeaderBytes { // a page of two entries is much smaller
			r.Count(EventObject)
			frames = put.Body[object.HeaderBytes:]
		}
	}
	// A restore may have discarded the records of a destroyed cluster's late put.
	if p != nil && !put.ByClone && dir.cluster == r.clusterID {
		p.checkUploaded(put.Key, frames)
	}
	c.Observe(put.Key)
}

// addPoint adds a restore point, and returns its frames.
func (c *bucketIndex) addPoint(dir pointDir, put *world.BucketChange, hasRecords bool) []byte {
	piece, err := transfer.ParsePiece(put.Body)
	if err != nil || piece.State == nil {
		c.run.Fail("%s is no restore point: %v", put.Key, err)
		return nil
	}
	point := &storedPoint{BucketChange: put, start: piece.State.LogStart, next: piece.State.NextOffset}
	if hasRecords {
		if point.manifest, err = object.PointManifest(piece.State.Owner); err != nil {
			c.run.Fail("%s has no manifest: %v", put.Key, err)
		}
	}
	at, found := slices.BinarySearchFunc(c.points[dir], put.Key, func(p *storedPoint, key string) int {
		return strings.Compare(p.Key, key)
	})
	if !found {
		c.run.Count(eventPoint)
		c.overtaken[dir] = c.overtaken[dir] || put.ByClone && at == len(c.points[dir])
		c.points[dir] = slices.Insert(c.points[dir], at, point)
	}
	return piece.Frames
}

// Deleted removes a key from the index, and checks that nothing needed it.
func (c *bucketIndex) Deleted(key string) {
	r := c.run
	dir, p, ok := c.locate(key)
	if !ok {
		if len(r.Bucket.Store.Keys(object.MetadataPrefix(dir.cluster))) == 0 && !r.bucketLost {
			r.Fail("the last metadata snapshot, %s, is deleted", key)
		}
		return
	}
	// Only a resume may delete the highest restore point, and only because of a clone.
	if points := c.points[dir]; len(points) > 0 && points[len(points)-1].Key == key && key >= c.lostPoints[dir] &&
		!(r.mayFence && c.overtaken[dir]) && (p == nil && !c.foreign(dir) || p != nil && p.alwaysProtected()) {
		r.Fail("the highest restore point, %s, is deleted", key)
	}
	c.points[dir] = slices.DeleteFunc(c.points[dir], func(p *storedPoint) bool { return p.Key == key })
	name, _ := object.ParseDataKey(dir.cluster, dir.partition, key)
	switch data := c.data[dataKey{dir, name}]; {
	case data == nil || p == nil:
	case p.Topic.Deleted:
		r.Count(eventPurged)
	case data.listed:
		r.Count(eventSwept)
	default:
		r.Count(eventOrphanSwept)
	}
	delete(c.data, dataKey{dir, name})
	c.Observe(key)
}

// highestPoint returns the restore point that a restore of the current cluster would use, or nil.
func (c *bucketIndex) highestPoint(id core.PartitionID) *storedPoint {
	if points := c.points[pointDir{c.run.clusterID, id}]; len(points) > 0 {
		return points[len(points)-1]
	}
	return nil
}

// walk visits the objects and pages that end after the log start, and returns the first problem.
func (c *bucketIndex) walk(id core.PartitionID, entries object.Entries, start core.Offset,
	visit func(*object.Entry, *storedData)) error {
	entries = entries.From(start)
	for i := range entries {
		e := &entries[i]
		data := c.data[dataKey{pointDir{e.Cluster, id}, e.StoredName()}]
		if data == nil {
			return fmt.Errorf("%s is missing", e.Key(id))
		}
		if visit(e, data); !e.IsPage() {
			continue
		}
		var err error
		if data.entries == nil {
			c.run.Count(eventPage)
			data.entries, err = object.ParsePage(data.body, id, e)
		}
		if err == nil {
			err = c.walk(id, data.entries, start, visit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// cover returns the offset up to which a manifest has objects, or an error if one is missing or there
// is a gap between them.
func (c *bucketIndex) cover(id core.PartitionID, m *object.Manifest, start core.Offset,
	visit func(*storedData)) (next core.Offset, err error) {
	next = start
	var gap error
	err = c.walk(id, m.Entries, start, func(e *object.Entry, d *storedData) {
		if visit(d); e.Base > next && gap == nil {
			gap = fmt.Errorf("no object has the offsets [%d, %d)", next, e.Base)
		}
		if !e.IsPage() {
			next = e.Next
		}
	})
	return next, cmp.Or(err, gap)
}

// leftOver describes a key of the current cluster that nothing needs, or returns "".
func (c *bucketIndex) leftOver() string {
	r, needed := c.run, map[string]bool{}
	for _, id := range r.partitionIDs(core.GroupsTopic) {
		c.needPoints(id, needed)
	}
	for _, p := range r.partitions {
		offloaded := p.manifest != nil && p.manifest.Offloads && len(p.manifest.Entries.From(p.start)) > 0
		if (p.tiered.enabled || offloaded) && !p.Topic.Deleted {
			c.needPoints(p.id, needed)
		}
		if p.manifest != nil && !p.Topic.Deleted {
			// checkBucket reports missing keys.
			_ = c.walk(p.id, p.manifest.Entries, p.start, func(e *object.Entry, _ *storedData) {
				needed[e.Key(p.id)] = true
			})
		}
	}
	snapshots := r.Bucket.Store.Keys(object.MetadataPrefix(r.clusterID))
	for _, key := range snapshots[max(0, len(snapshots)-3):] {
		needed[key] = true
	}
	for _, key := range r.Bucket.Store.Keys(r.clusterPrefix()) {
		if dir, p, ok := c.locate(key); !needed[key] && !c.fromLaterClone(key) && !(ok && c.foreign(dir)) {
			if p != nil {
				return fmt.Sprintf("%s stays in the bucket, and %v starts at %d in epoch %d with the manifest %+v",
					key, p.History, p.start, p.epoch, p.manifest)
			}
			return key + " stays in the bucket"
		}
	}
	return ""
}

// needPoints marks the restore points that a partition keeps: those of its highest entry, or else the
// highest and one more.
func (c *bucketIndex) needPoints(id core.PartitionID, needed map[string]bool) {
	entry := func(p *storedPoint) string { return p.Key[:strings.LastIndexByte(p.Key, '-')] }
	points := c.points[pointDir{c.run.clusterID, id}]
	for i, point := range points {
		needed[point.Key] = i >= len(points)-2 || entry(point) == entry(c.highestPoint(id))
	}
}

// fromLaterClone reports whether a clone has uploaded a key in an epoch that the partition has yet to
// reach, or beyond its remote end. A sweep must take that for the work of a successor or an upload in flight.
func (c *bucketIndex) fromLaterClone(key string) bool {
	dir, p, _ := c.locate(key)
	name, _ := object.ParseDataKey(dir.cluster, dir.partition, key)
	data := c.data[dataKey{dir, name}]
	return data != nil && data.byClone && p != nil && !p.Topic.Deleted && p.manifest != nil &&
		name.Next > p.start && (name.Epoch > core.Term(p.epoch) || name.Next > p.manifest.Next && p.tiered.enabled)
}

// checkUploaded checks that frames hold the committed batches at their offsets, and no others.
func (p *tieredPartition) checkUploaded(key string, frames []byte) {
	for len(frames) > 0 && p.Cluster.Failed == nil {
		h, payload, err := format.ParseFrame(frames)
		if err != nil {
			p.Fail("%s has an invalid frame: %v", key, err)
			return
		}
		if frames = frames[format.FrameHeaderBytes+len(payload):]; h.Kind != format.FrameData {
			continue
		}
		next := int64(h.BaseOffset)
		leaveOut := func(to int64) {
			if !p.Skip(next, to) {
				p.Fail("lost: %s lacks the offsets [%d, %d)", key, next, to)
			}
		}
		p.EachBatch(payload, func(b proto.Batch) {
			if records := p.Observed(b); len(records) > 0 && records[0].Batch != nil {
				p.PlaceDurably(records[0].Batch, b.BaseOffset()) // whatever the topic's durability is
			}
			leaveOut(b.BaseOffset())
			next = b.NextOffset()
		})
		leaveOut(int64(h.Next()))
	}
}

// Sending checks that a node may put or delete a key.
func (c *bucketIndex) Sending(n *world.Node, op *core.BucketOp) {
	if c.learnForeign(n); c.run.clusterID == "" { // another workload has started first
		c.run.clusterID = n.Step.Views.Load().ClusterID()
	}
	switch _, p, _ := c.locate(op.Key); {
	case !strings.HasPrefix(op.Key, c.run.clusterPrefix()):
		c.run.Fail("%v sends a %v of %s, which is outside its prefix", n, op.Kind, op.Key)
	case c.run.twinIsCopy && n.World != c.run.World:
		c.run.Fail("%v of a copy sends a %v of %s", n, op.Kind, op.Key)
	case p != nil && p.tiered.untiered:
		p.Fail("%v sends a %v of %s, and the topic is not tiered", n, op.Kind, op.Key)
	}
}

func (c *bucketIndex) Fetched(key string) {
	if !strings.HasPrefix(key, c.run.clusterPrefix()) {
		c.run.Count(eventInheritedRead)
	}
}

// foreign reports whether a prefix belongs to another workload, which checks its records itself.
func (c *bucketIndex) foreign(dir pointDir) bool { return c.foreignIDs[dir.partition] }

// learnForeign finds the partitions of the other workloads in a node's metadata.
func (c *bucketIndex) learnForeign(n *world.Node) {
	for _, t := range c.run.AllTopics() {
		if found := n.Step.Views.Load().TopicByName(t.Name); found != nil && t.Owner != c.run.Cluster {
			for _, p := range found.Partitions {
				c.foreignIDs[p.ID] = true
			}
			if archive := n.Step.Views.Load().TopicByName(core.ArchiveTopic(found.ID)); archive != nil {
				for _, p := range archive.Partitions {
					c.foreignIDs[p.ID] = true
				}
			}
		}
	}
}
