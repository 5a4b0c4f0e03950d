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
	// KeepExpired applies if Retention is "". It raises retention.ms of the topics whose messages have
	// expired since their restore points.
	KeepExpired bool
	// Verify downloads the offloaded objects, and reports the corrupt ones.
	Verify bool
	// Hold keeps the old cluster from deleting the objects that the restored one needs.
	Hold bool
	// Force allows pruning a cluster that has uploaded since it was restored.
	Force bool
	// Parallel works on several partitions at a time. It may be nil.
	Parallel core.ParallelFor
}

// Plan is what the bucket has of a cluster.
type Plan struct {
	Snapshot *Snapshot
	// Topics is sorted by name, and includes the internal topics.
	Topics []Topic

	// Warnings is set by Execute and DryRun. It is sorted by topic and partition.
	Warnings []Warning
	// Held is set if Execute has stored a hold.
	Held bool

	options Options
}

// Warning describes something that a restore has worked around, changed or lost.
type Warning struct {
	Topic     string `json:"topic,omitempty"` // "" for the metadata
	Partition int    `json:"partition"`       // -1 unless it is about one partition
	Text      string `json:"text"`
	// Loss is set if records are missing that the bucket should have.
	Loss bool `json:"loss"`
}

// Topic is a topic with the restore points of its partitions. Its slices are indexed by partition number.
type Topic struct {
	*core.Topic
	// Points has the newest restore points. Execute and DryRun replace them with those that they have
	// used. A partition without a restore point has an empty key.
	Points []point.Key
	// Ends has the end offsets of the restored logs. Execute and DryRun set it.
	Ends []core.Offset

	listed [][]point.Key // oldest first
}

func newTopic(t *core.Topic) Topic {
	n := len(t.Partitions)
	return Topic{Topic: t, Points: make([]point.Key, n), Ends: make([]core.Offset, n), listed: make([][]point.Key, n)}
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
		p.Topics = append(p.Topics, newTopic(t))
		return true
	})
	if err := p.findPoints(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

// findPoints lists the restore points of all partitions.
func (p *Plan) findPoints(ctx context.Context) error {
	return p.eachPartition(ctx, p.Topics, func(ctx context.Context, t *Topic, number int) (err error) {
		if t.Name != core.TransactionsTopic {
			t.listed[number], err = p.listPoints(ctx, t.Partitions[number].ID)
		}
		if keys := t.listed[number]; len(keys) > 0 {
			t.Points[number] = keys[len(keys)-1]
		}
		return err
	})
}

// listPoints returns a partition's restore points, oldest first.
func (p *Plan) listPoints(ctx context.Context, id core.PartitionID) ([]point.Key, error) {
	o := &p.options
	keys, err := list(ctx, o.Store, object.PointPrefix(o.Cluster, id), false)
	return point.Keys(o.Cluster, id, keys), err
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
