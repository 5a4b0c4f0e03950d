package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// holdText is the content of a hold's keys, for whoever finds them in the bucket.
const holdText = "A restored cluster needs objects of its original. See pulsemq remote release --help.\n"

// Hold keeps a cluster from deleting the objects that a restored cluster needs. See ADR 25.
type Hold struct {
	Cluster string // the old cluster
	Holder  string // the restored cluster
	Since   int64  // in Unix milliseconds, by the bucket's clock
	// Finished is false if the restore is running or was killed. The hold then covers every object.
	Finished bool
}

// Holds returns the holds on a cluster's objects.
func Holds(ctx context.Context, store Store, cluster string) (holds []Hold, _ error) {
	keys, err := list(ctx, store, object.MetadataPrefix(cluster), false)
	for _, k := range keys {
		holder, ok := object.ParseHoldMarkerKey(cluster, k.Key)
		if !ok {
			continue
		}
		state, err := list(ctx, store, object.HoldStatePrefix(holder), false)
		if err != nil {
			return nil, err
		}
		if finished := hasKey(state, object.HoldFinishedKey(holder)); finished || hasKey(state, object.HoldStartedKey(holder)) {
			holds = append(holds, Hold{Cluster: cluster, Holder: holder, Since: k.Modified, Finished: finished})
		}
	}
	return holds, err
}

func hasKey(keys []core.BucketKey, key string) bool {
	return slices.ContainsFunc(keys, func(k core.BucketKey) bool { return k.Key == key })
}

// HoldOf returns a restored cluster's hold, or nil if it has none.
func HoldOf(ctx context.Context, store Store, holder string) (*Hold, error) {
	ids, err := Clusters(ctx, store)
	for _, id := range ids {
		holds, err := Holds(ctx, store, id)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(holds, func(h Hold) bool { return h.Holder == holder }); i >= 0 {
			return &holds[i], nil
		}
	}
	return nil, err
}

// Release ends a holder's hold on the cluster in the options. It does nothing if there is no such hold.
func Release(ctx context.Context, o Options, holder string) error {
	marker := object.HoldMarkerKey(o.Cluster, holder)
	keys, err := list(ctx, o.Store, object.MetadataPrefix(o.Cluster), false)
	if hasKey(keys, marker) { // the credentials may allow no deletes there
		err = do(ctx, o.Store, &core.BucketOp{Kind: core.BucketDelete, Key: marker})
	}
	if err != nil {
		return err
	}
	return deletePrefix(ctx, o, object.HoldPrefix(holder))
}

// startHold holds all of the old cluster's objects. The restore must list the restore points afterward. A
// sweep that has missed the marker preserves a restore point that was already there, and all later ones.
func (x *execution) startHold(ctx context.Context) error {
	if !x.options.Hold {
		return nil
	}
	if err := x.put(ctx, object.HoldStartedKey(x.clusterID), []byte(holdText)); err != nil {
		return err
	}
	err := x.put(ctx, object.HoldMarkerKey(x.options.Cluster, x.clusterID), []byte(holdText))
	if x.Held = err == nil; errors.Is(err, core.ErrBucketDenied) { // a drill may have only read access there
		x.holdDenied = err
		return deletePrefix(ctx, x.options, object.HoldPrefix(x.clusterID))
	}
	return err
}

// storeHold adds the objects and pages of the partition's restore point to the hold.
func (p *partition) storeHold(ctx context.Context) error {
	s := p.source
	if !p.Held || s == nil {
		return nil
	}
	// A compacted log uploads the same offsets again and again, so its objects are held one by one.
	ranges := s.downloaded
	if entries := s.stored.From(s.State().LogStart); len(entries) > 0 && s.Manifest.Offloads {
		all := object.HeldRange{First: s.State().LogStart}
		for _, e := range entries {
			all.Next = max(all.Next, e.StoredName().Next)
		}
		ranges = []object.HeldRange{all}
	}
	for _, r := range ranges {
		if err := p.put(ctx, r.Key(p.clusterID, p.id), []byte(holdText)); err != nil {
			return err
		}
	}
	return nil
}

// finishHold limits the hold to the objects that the partitions have added.
func (x *execution) finishHold(ctx context.Context) error {
	if x.holdDenied != nil {
		x.Warnings = slices.Insert(x.Warnings, 0, Warning{Partition: -1, Text: fmt.Sprintf(
			"The old cluster may delete objects that the new one reads, because the hold could not be stored: %v.", x.holdDenied)})
	}
	if !x.Held {
		return nil
	}
	return x.put(ctx, object.HoldFinishedKey(x.clusterID), []byte(holdText))
}
