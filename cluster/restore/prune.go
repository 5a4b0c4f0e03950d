package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

// Pruning divides the keys of a cluster that has been restored into those that other clusters need and the rest.
//
// A partition never inherits more objects than it had at its restore, so any of its restore points lists
// all that it can still need. The clusters may therefore be running.
type Pruning struct {
	Unused, Kept []core.BucketKey
	// Unknown has the partition prefixes that are kept as a whole, because a restored partition has no
	// intact list of its objects.
	Unknown []string

	options Options
	needed  map[string]bool
	holds   []Hold
}

// NewPruning finds the unused keys of the cluster in the options. It changes nothing.
func NewPruning(ctx context.Context, o Options) (*Pruning, error) {
	old, err := ReadSnapshot(ctx, o)
	if err != nil {
		return nil, err
	}
	metadata, replaced, err := listMetadata(ctx, o.Store, o.Cluster)
	if err != nil {
		return nil, err
	}
	p := &Pruning{options: o, needed: map[string]bool{}}
	if p.holds, err = Holds(ctx, o.Store, o.Cluster); err != nil {
		return nil, err
	}
	keys, err := list(ctx, o.Store, object.PartitionsPrefix(o.Cluster), false)
	if err != nil {
		return nil, err
	}
	if err := p.checkReplaced(replaced, slices.Concat(metadata, keys)); err != nil {
		return nil, err
	}
	if err := p.findNeeded(ctx, old); err != nil {
		return nil, err
	}
	for _, k := range keys {
		id, _ := object.ParsePartitionKey(o.Cluster, k.Key)
		prefix := object.PartitionPrefix(o.Cluster, id)
		if p.needed[prefix] && (len(p.Unknown) == 0 || p.Unknown[len(p.Unknown)-1] != prefix) {
			p.Unknown = append(p.Unknown, prefix)
		}
		if p.needed[k.Key] || p.needed[prefix] {
			p.Kept = append(p.Kept, k)
		} else {
			p.Unused = append(p.Unused, k)
		}
	}
	if len(p.Kept) == 0 { // until then, the next pruning needs the metadata
		p.Unused = append(p.Unused, metadata...)
	}
	return p, nil
}

// checkReplaced returns an error if the cluster may still be in use. A hold doesn't rule that out, because a
// drill leaves one too. A running cluster uploads a snapshot when it finds a new hold.
func (p *Pruning) checkReplaced(fenced bool, keys []core.BucketKey) error {
	var restoredAt int64
	for _, h := range p.holds {
		if restoredAt = max(restoredAt, h.Since); !h.Finished {
			return fmt.Errorf("a restore of this cluster is unfinished; finish it, or delete the prefix %s", object.ClusterPrefix(h.Holder))
		}
	}
	later := slices.IndexFunc(keys, func(k core.BucketKey) bool {
		_, isMarker := object.ParseHoldMarkerKey(p.options.Cluster, k.Key)
		return !isMarker && k.Modified > restoredAt
	})
	switch {
	case fenced:
	case len(p.holds) == 0:
		return fmt.Errorf("no finished restore has replaced cluster %s, so it may still be in use", p.options.Cluster)
	case later >= 0 && !p.options.Force:
		return fmt.Errorf("the cluster has uploaded %s since it was restored, so it may still be in use; if you have given it up, add --force",
			keys[later].Key)
	}
	return nil
}

// listMetadata returns a cluster's snapshots and markers, and whether Fence has marked it as replaced.
func listMetadata(ctx context.Context, store Store, cluster string) (keys []core.BucketKey, replaced bool, err error) {
	keys, err = list(ctx, store, object.MetadataPrefix(cluster), false)
	return keys, hasKey(keys, object.RestoredKey(cluster, finishedNonce)), err
}

// findNeeded reads the restore points of all other clusters.
func (p *Pruning) findNeeded(ctx context.Context, old *Snapshot) error {
	ids, err := Clusters(ctx, p.options.Store)
	if err != nil {
		return err
	}
	restored := false
	for _, id := range slices.DeleteFunc(ids, func(id string) bool { return id == old.Cluster }) {
		o := p.options
		o.Cluster = id
		other, err := ReadSnapshot(ctx, o)
		if errors.Is(err, ErrUnknownCluster) {
			keys, listErr := list(ctx, o.Store, object.PartitionsPrefix(id), true)
			if err = listErr; len(keys) > 0 {
				err = errors.New("it has no metadata, so its restore may be unfinished; finish that, or delete its prefix")
			}
		} else if err == nil {
			var related bool
			related, err = p.readCluster(ctx, old, other)
			restored = restored || related
		}
		if err != nil {
			return fmt.Errorf("cannot tell what cluster %s needs: %w", id, err)
		}
	}
	if !restored {
		return fmt.Errorf("the bucket has no cluster that was restored from %s, so this may be the only copy of its data", old.Cluster)
	}
	return nil
}

// readCluster marks the keys that a cluster needs, and reports whether it has taken over the old one's
// data. A cluster that has been restored in turn has not, because it may be the old one's predecessor.
func (p *Pruning) readCluster(ctx context.Context, old, other *Snapshot) (related bool, err error) {
	var unknown []core.PartitionID
	before := len(p.needed)
	// A cluster that has been restored in turn may have lost its restore points to a pruning.
	metadata, replaced, err := listMetadata(ctx, p.options.Store, other.Cluster)
	replaced = replaced || hasKey(metadata, object.HoldMarkerKey(other.Cluster, old.Cluster))
	other.State.View().TopicsAfter("", func(t *core.Topic) bool {
		if same := old.State.View().TopicByName(t.Name); same != nil && same.ID == t.ID {
			related = true
		}
		for i := 0; i < len(t.Partitions) && err == nil && !core.IsCoordinatorTopic(t.Name); i++ {
			var known bool
			if known, err = p.readPartition(ctx, other.Cluster, t, t.Partitions[i].ID); !known {
				unknown = append(unknown, t.Partitions[i].ID)
			}
		}
		return err == nil
	})
	if related = related || len(p.needed) > before; related && !replaced {
		for _, id := range unknown {
			p.needed[object.PartitionPrefix(old.Cluster, id)] = true
		}
	}
	isHolder := slices.ContainsFunc(p.holds, func(h Hold) bool { return h.Holder == other.Cluster })
	isHeld := slices.ContainsFunc(metadata, func(k core.BucketKey) bool {
		_, ok := object.ParseHoldMarkerKey(other.Cluster, k.Key)
		return ok
	})
	return related && !replaced && (isHolder || !isHeld), err
}

// readPartition marks what a partition's restore points list. It reports whether one of them was complete.
func (p *Pruning) readPartition(ctx context.Context, cluster string, t *core.Topic, id core.PartitionID) (known bool, _ error) {
	keys, err := list(ctx, p.options.Store, object.PointPrefix(cluster, id), false)
	if err != nil {
		return false, err
	}
	for _, k := range point.Keys(cluster, id, keys) {
		b, err := get(ctx, p.options.Store, k.Key, k.Size, point.BytesMax)
		var r *point.Reader
		if err == nil {
			r, err = point.NewReader(t, id, k.PointName, b)
		}
		if err == nil {
			err = p.mark(ctx, id, r.Manifest.Entries, r.State().LogStart)
		}
		if err != nil && !point.Unusable(err) {
			return false, err
		}
		known = known || err == nil
	}
	return known, nil
}

// mark records the old cluster's keys among some entries and in their pages.
func (p *Pruning) mark(ctx context.Context, id core.PartitionID, entries object.Entries, start core.Offset) error {
	for _, e := range entries.From(start) {
		if e.Cluster == p.options.Cluster {
			p.needed[e.Key(id)] = true
		}
		if !e.IsPage() {
			continue
		}
		b, err := get(ctx, p.options.Store, e.Key(id), e.Size, object.PageBytesMax)
		var children object.Entries
		if err == nil {
			children, err = object.ParsePage(b, id, &e)
		}
		if err == nil {
			err = p.mark(ctx, id, children, start)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Execute fences the cluster and deletes the unused keys. The metadata comes last, so that an interrupted
// pruning can be repeated.
func (p *Pruning) Execute(ctx context.Context) error {
	o := p.options
	if err := Fence(ctx, o.Store, o.Cluster); err != nil {
		return err
	}
	prefix, data := object.MetadataPrefix(o.Cluster), len(p.Unused)
	for data > 0 && strings.HasPrefix(p.Unused[data-1].Key, prefix) {
		data--
	}
	if err := deleteKeys(ctx, o, p.Unused[:data]); err != nil || len(p.Kept) > 0 {
		return err
	}
	for _, h := range p.holds {
		if err := Release(ctx, o, h.Holder); err != nil {
			return err
		}
	}
	o.Parallel = nil // the fence sorts last
	return deletePrefix(ctx, o, prefix)
}
