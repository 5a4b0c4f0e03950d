package shard

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

// If the newest restore point is lost, a refill makes another from the previous one and the later objects,
// as an offline restore does (ADR 25). It uploads the result, deletes the corrupt keys and starts over.
// Otherwise those keys would look like another log's, and fence the partition.

// verify downloads a key and passes it to check. It then calls next with the error if the key is unusable
// in two downloads, and otherwise with nil.
func (f *refill) verify(key string, size int64, check func([]byte) error, next func(unusable error) error) error {
	return f.get(key, size, func(b []byte) error {
		if check(b) == nil {
			return next(nil)
		}
		return f.get(key, size, func(b []byte) error { return next(check(b)) })
	})
}

// choose reads the restore points from the newest on, until one is intact. corrupt has the keys that are not.
func (f *refill) choose(corrupt []string) error {
	p, left := f.replica.applied, len(f.points)-len(corrupt)
	if left == 0 {
		return f.repair(corrupt)
	}
	f.point = f.points[left-1]
	return f.verify(f.point.Key, f.point.Size, func(b []byte) (err error) {
		f.reader, err = point.NewReader(p.Topic, p.ID, f.point.PointName, b)
		return err
	}, func(err error) error {
		switch {
		case errors.Is(err, object.ErrCorrupt):
			return f.choose(append(corrupt, f.point.Key))
		case err != nil:
			f.foreign = f.foreign || errors.Is(err, object.ErrForeign)
			return err
		case len(corrupt) == 0 && left > 1: // a leader keeps two, so none is missing
			return f.begin()
		}
		return f.repair(corrupt)
	})
}

// pointRepair looks for the objects after a refill's restore point, if it has one.
type pointRepair struct {
	*refill
	cluster  string
	corrupt  []string
	state    format.State
	manifest *object.Manifest
	found    object.Entries
}

func (f *refill) repair(corrupt []string) error {
	p := f.replica.applied
	_, isSchedule := proto.ScheduledFor(p.Topic.Name)
	r := &pointRepair{refill: f, cluster: f.replica.machine().RemoteStatus().ClusterID, corrupt: corrupt,
		manifest: &object.Manifest{Offloads: !isSchedule && !p.Topic.Config.Cleanup.Compacts()}}
	if p.kind == kindGroups || f.foreign { // __groups has no objects
		return r.withoutObjects()
	}
	if f.reader != nil {
		r.state, r.manifest = *f.reader.State(), f.reader.Manifest.Clone()
	}
	return r.listObjects(point.KeyAfter(r.cluster, p.ID, r.manifest.Next))
}

func (r *pointRepair) listObjects(after string) error {
	op := &core.BucketOp{Kind: core.BucketList, Key: object.DataPrefix(r.cluster, r.replica.applied.ID), After: after}
	return r.request(op, func() error {
		if op.More && len(op.Keys) > 0 {
			return r.describe(op.Keys, func() error { return r.listObjects(op.Keys[len(op.Keys)-1].Key) })
		}
		return r.describe(op.Keys, r.extend)
	})
}

// describe reads the headers of objects, and then calls done.
func (r *pointRepair) describe(keys []core.BucketKey, done func() error) error {
	id := r.replica.applied.ID
	for i, k := range keys {
		name, ok := object.ParseDataKey(r.cluster, id, k.Key)
		if !ok || name.Epoch >= r.epoch { // a successor may have taken over
			continue
		}
		return r.verify(k.Key, object.DescribeBytes(k.Size), func(b []byte) error {
			e, err := object.Describe(b, r.replica.applied.Topic.ID, id, object.Entry{Cluster: r.cluster, Name: name, Size: k.Size})
			if err == nil {
				r.found = append(r.found, e)
			}
			return err
		}, func(err error) error {
			r.leaveOut(k.Key, err)
			return r.describe(keys[i+1:], done)
		})
	}
	return done()
}

// leaveOut logs that an object is unusable, unless err is nil.
func (r *pointRepair) leaveOut(key string, err error) {
	if p := r.replica.applied; err != nil {
		p.machine.Ports.Log.Error("a partition that has lost all of its replicas continues without a corrupt object",
			"topic", p.Topic.Name, "partition", int(p.Number), "key", key, "error", err)
	}
}

// extend reads the last of the later objects, whose last frame ends the new restore point.
func (r *pointRepair) extend() error {
	later, id := point.Later(r.found, &r.state, r.manifest), r.replica.applied.ID
	if later == nil {
		return r.withoutObjects()
	}
	var last format.FrameHeader
	e := later[len(later)-1]
	return r.verify(e.Key(id), e.Size, func(b []byte) (err error) {
		last, err = object.Verify(b, id, &e)
		return err
	}, func(err error) error {
		if err == nil {
			return r.upload(later, last)
		}
		r.leaveOut(e.Key(id), err)
		r.found = slices.DeleteFunc(r.found, func(other object.Entry) bool { return other.Name == e.Name })
		return r.extend()
	})
}

func (r *pointRepair) withoutObjects() error {
	switch {
	case r.reader == nil && len(r.corrupt) == 0:
		return r.confirmMissing()
	case r.reader == nil: // nothing shows that the downloads are not at fault
		return fmt.Errorf("no restore point is intact; recover %s, or delete the partition's restore points to start empty", r.corrupt[0])
	case len(r.corrupt) == 0:
		return r.begin()
	}
	return r.replace(nil)
}

func (r *pointRepair) upload(later object.Entries, last format.FrameHeader) error {
	p, m := r.replica.applied, r.replica.machine()
	if r.reader == nil {
		r.state.LogStart = later[0].Base
	}
	var puts []*core.BucketOp
	put := func(key string, b []byte) {
		puts = append(puts, &core.BucketOp{Kind: core.BucketPut, Key: key, Data: [][]byte{b}})
	}
	paging := object.Paging{Partition: p.ID, Entries: m.Options.Remote.PageEntries, Nonce: m.Ports.Nonce}
	for _, e := range later {
		for _, page := range r.manifest.Add(e, last.Index, paging) {
			put(page.Entry.Key(p.ID), page.Data)
		}
	}
	name, b := point.Extend(p.Topic, &r.state, r.manifest, last)
	name.Nonce = m.Ports.Nonce()
	put(object.PointKey(r.cluster, p.ID, name), b)
	m.Ports.Log.Warn("the newest restore point of a partition is lost, so its messages are taken from its objects",
		"topic", p.Topic.Name, "partition", int(p.Number), "from", later[0].Base, "end", last.Next())
	return r.replace(puts)
}

// replace sends the uploads in order, deletes the corrupt restore points, and starts over.
func (r *pointRepair) replace(puts []*core.BucketOp) error {
	switch {
	case len(puts) > 0:
		return r.request(puts[0], func() error { return r.replace(puts[1:]) })
	case len(r.corrupt) > 0:
		p, key := r.replica.applied, r.corrupt[0]
		p.machine.Ports.Log.Warn("deleting a corrupt restore point", "topic", p.Topic.Name, "partition", int(p.Number), "key", key)
		r.corrupt = r.corrupt[1:]
		return r.request(&core.BucketOp{Kind: core.BucketDelete, Key: key}, func() error { return r.replace(nil) })
	}
	r.points, r.point, r.reader = nil, point.Key{}, nil
	return r.list("")
}
