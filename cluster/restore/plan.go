package restore

import (
	"context"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

// Options select what to restore.
type Options struct {
	Store Store
	// Cluster is the ID of the cluster to restore.
	Cluster string
	// Config is the configuration of the broker that will use the new data directory.
	Config *core.Config
	// Snapshot is the key of the metadata snapshot to use. "" selects the newest.
	Snapshot string
	// Skip lists the keys of restore points and objects to leave out.
	Skip []string
	// Retention is a valid value of retention.ms, or "". Topics with restore points keep their
	// messages for at least that long.
	Retention string
	// Parallel works on several partitions at a time. It may be nil.
	Parallel core.ParallelFor
}

// Plan is what the bucket has of a cluster.
type Plan struct {
	Snapshot *Snapshot
	// Topics is sorted by name, and includes the internal topics.
	Topics []Topic

	options Options
}

// Topic is a topic with the newest restore points of its partitions.
type Topic struct {
	*core.Topic
	// Points is indexed by partition number. A partition without a restore point has an empty key.
	Points []point.Key
}

// HasPoints reports whether any of the topic's partitions has a restore point.
func (t *Topic) HasPoints() bool {
	return slices.ContainsFunc(t.Points, func(k point.Key) bool { return k.Key != "" })
}

// NewPlan finds a cluster's metadata and restore points. It changes nothing. It lists no objects, so
// its time depends only on the number of partitions.
func NewPlan(ctx context.Context, o Options) (*Plan, error) {
	snapshot, err := ReadSnapshot(ctx, o)
	if err != nil {
		return nil, err
	}
	p := &Plan{Snapshot: snapshot, options: o}
	snapshot.State.View().TopicsAfter("", func(t *core.Topic) bool {
		p.Topics = append(p.Topics, Topic{t, make([]point.Key, len(t.Partitions))})
		return true
	})
	err = p.eachPartition(ctx, p.Topics, func(ctx context.Context, t *Topic, number int) (err error) {
		if t.Name != core.TransactionsTopic {
			t.Points[number], err = p.newestPoint(ctx, t.Partitions[number].ID)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// newestPoint returns a partition's newest restore point that is not skipped, or the zero key.
func (p *Plan) newestPoint(ctx context.Context, id core.PartitionID) (point.Key, error) {
	o := &p.options
	keys, err := list(ctx, o.Store, object.PointPrefix(o.Cluster, id), false)
	keys = slices.DeleteFunc(keys, func(k core.BucketKey) bool { return slices.Contains(o.Skip, k.Key) })
	newest, _ := point.Newest(o.Cluster, id, keys)
	return newest, err
}

// eachPartition calls visit for every partition of the topics. The first error cancels the other
// calls, and is returned.
func (p *Plan) eachPartition(ctx context.Context, topics []Topic,
	visit func(ctx context.Context, t *Topic, number int) error) error {
	type partition struct {
		topic  *Topic
		number int
	}
	var all []partition
	for i := range topics {
		for number := range topics[i].Partitions {
			all = append(all, partition{&topics[i], number})
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p.options.Parallel.Do(len(all), func(i int) {
		if ctx.Err() != nil {
			return
		}
		if err := visit(ctx, all[i].topic, all[i].number); err != nil {
			cancel(err)
		}
	})
	return context.Cause(ctx)
}
