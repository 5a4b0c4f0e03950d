package main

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
)

// bucketIndex mirrors the bucket, which makes it cheap to check that nothing needed is missing.
type bucketIndex struct {
	run       *tieringRun
	checksums map[string]uint32 // of every key that was ever stored
	data      map[dataKey]*storedData
	points    map[pointDir][]*storedPoint // in ascending order
	overtaken map[pointDir]bool           // the highest restore point has been a clone's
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
	*change
	manifest    *object.Manifest
	start, next core.Offset
}

func newBucketIndex(r *tieringRun) *bucketIndex {
	return &bucketIndex{run: r, checksums: map[string]uint32{}, data: map[dataKey]*storedData{},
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

// observe checks the partition that a key belongs to.
func (c *bucketIndex) observe(key string) {
	if _, p, _ := c.locate(key); p != nil {
		p.checkBucket()
	}
}

// stored checks a put, and adds it to the index.
func (c *bucketIndex) stored(put *change) {
	r, checksum := c.run, proto.CRC(put.body)
	if before, known := c.checksums[put.key]; known && before != checksum {
		r.fail("%s is written with two different contents", put.key)
	}
	c.checksums[put.key] = checksum
	c.observe(put.key)
	dir, p, ok := c.locate(put.key)
	if !ok {
		r.count(eventSnapshot)
		return
	}
	var frames []byte
	if name, ok := object.ParseDataKey(dir.cluster, dir.partition, put.key); !ok {
		frames = c.addPoint(dir, put, p != nil)
	} else if c.data[dataKey{dir, name}] == nil {
		c.data[dataKey{dir, name}] = &storedData{body: put.body, byClone: put.byClone}
		if len(put.body) > object.HeaderBytes { // a page of two entries is much smaller
			r.count(eventObject)
			frames = put.body[object.HeaderBytes:]
		}
	}
	// A restore may have discarded the records of a destroyed cluster's late put.
	if p != nil && !put.byClone && dir.cluster == r.clusterID {
		p.checkUploaded(put.key, frames)
	}
	c.observe(put.key)
}

// addPoint adds a restore point, and returns its frames.
func (c *bucketIndex) addPoint(dir pointDir, put *change, hasRecords bool) []byte {
	piece, err := transfer.ParsePiece(put.body)
	if err != nil || piece.State == nil {
		c.run.fail("%s is no restore point: %v", put.key, err)
		return nil
	}
	point := &storedPoint{change: put, start: piece.State.LogStart, next: piece.State.NextOffset}
	if hasRecords {
		if point.manifest, err = object.PointManifest(piece.State.Owner); err != nil {
			c.run.fail("%s has no manifest: %v", put.key, err)
		}
	}
	at, found := slices.BinarySearchFunc(c.points[dir], put.key, func(p *storedPoint, key string) int {
		return strings.Compare(p.key, key)
	})
	if !found {
		c.run.count(eventPoint)
		c.overtaken[dir] = c.overtaken[dir] || put.byClone && at == len(c.points[dir])
		c.points[dir] = slices.Insert(c.points[dir], at, point)
	}
	return piece.Frames
}

// deleted removes a key from the index, and checks that nothing needed it.
func (c *bucketIndex) deleted(key string) {
	r := c.run
	dir, p, ok := c.locate(key)
	if !ok {
		if len(r.bucket.store.Keys(object.MetadataPrefix(dir.cluster))) == 0 {
			r.fail("the last metadata snapshot, %s, is deleted", key)
		}
		return
	}
	// Only a resume may delete the highest restore point, and only because of a clone.
	if points := c.points[dir]; len(points) > 0 && points[len(points)-1].key == key &&
		!(r.mayFence && c.overtaken[dir]) && (p == nil || p.alwaysProtected()) {
		r.fail("the highest restore point, %s, is deleted", key)
	}
	c.points[dir] = slices.DeleteFunc(c.points[dir], func(p *storedPoint) bool { return p.key == key })
	name, _ := object.ParseDataKey(dir.cluster, dir.partition, key)
	switch data := c.data[dataKey{dir, name}]; {
	case data == nil || p == nil:
	case p.topic.deleted:
		r.count(eventPurged)
	case data.listed:
		r.count(eventSwept)
	default:
		r.count(eventOrphanSwept)
	}
	delete(c.data, dataKey{dir, name})
	c.observe(key)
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
			c.run.count(eventPage)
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
		// Two restore points of the same entry are equally new.
		entry := func(p *storedPoint) string { return p.key[:strings.LastIndexByte(p.key, '-')] }
		for _, point := range c.points[pointDir{r.clusterID, id}] {
			needed[point.key] = entry(point) == entry(c.highestPoint(id))
		}
	}
	for _, p := range r.partitions {
		if point := c.highestPoint(p.id); point != nil && p.tiered.enabled && !p.topic.deleted {
			needed[point.key] = true
		}
		if p.manifest != nil && !p.topic.deleted {
			// checkBucket reports missing keys.
			_ = c.walk(p.id, p.manifest.Entries, p.start, func(e *object.Entry, _ *storedData) {
				needed[e.Key(p.id)] = true
			})
		}
	}
	if snapshots := r.bucket.store.Keys(object.MetadataPrefix(r.clusterID)); len(snapshots) > 0 {
		needed[snapshots[len(snapshots)-1]] = true
	}
	for _, key := range r.bucket.store.Keys(r.clusterPrefix()) {
		if !needed[key] && !c.fromLaterClone(key) {
			if _, p, _ := c.locate(key); p != nil {
				return fmt.Sprintf("%s stays in the bucket, and %v starts at %d in epoch %d with the manifest %+v",
					key, p.history, p.start, p.epoch, p.manifest)
			}
			return key + " stays in the bucket"
		}
	}
	return ""
}

// fromLaterClone reports whether a clone has uploaded a key in an epoch that the partition has yet to
// reach, or beyond its remote end. A sweep must take that for the work of a successor or an upload in flight.
func (c *bucketIndex) fromLaterClone(key string) bool {
	dir, p, _ := c.locate(key)
	name, _ := object.ParseDataKey(dir.cluster, dir.partition, key)
	data := c.data[dataKey{dir, name}]
	return data != nil && data.byClone && p != nil && !p.topic.deleted && p.manifest != nil &&
		name.Next > p.start && (name.Epoch > core.Term(p.epoch) || name.Next > p.manifest.Next && p.tiered.enabled)
}

// checkUploaded checks that frames hold the committed batches at their offsets, and no others.
func (p *tieredPartition) checkUploaded(key string, frames []byte) {
	for len(frames) > 0 && p.cluster.failed == nil {
		h, payload, err := format.ParseFrame(frames)
		if err != nil {
			p.fail("%s has an invalid frame: %v", key, err)
			return
		}
		if frames = frames[format.FrameHeaderBytes+len(payload):]; h.Kind != format.FrameData {
			continue
		}
		next := int64(h.BaseOffset)
		leaveOut := func(to int64) {
			if !p.skip(next, to) {
				p.fail("lost: %s lacks the offsets [%d, %d)", key, next, to)
			}
		}
		p.eachBatch(payload, func(b proto.Batch) {
			if records := p.shown(b); len(records) > 0 && records[0].batch != nil {
				p.placeDurably(records[0].batch, b.BaseOffset()) // whatever the topic's durability is
			}
			leaveOut(b.BaseOffset())
			next = b.NextOffset()
		})
		leaveOut(int64(h.Next()))
	}
}
