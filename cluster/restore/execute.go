package restore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

// Target is where a plan is executed.
type Target struct {
	// Files is the data directory. It must be empty, or be left by an unfinished restore.
	Files core.FS
	// Rand generates the new IDs. With Options.Parallel, it must be safe for concurrent use.
	Rand io.Reader
	Now  time.Time
	// Progress is called after each partition, by one goroutine at a time. It may be nil.
	Progress func(done, total int)
	// Log receives the data directory's warnings. It may be nil.
	Log *slog.Logger
}

// execution is a restore in progress.
type execution struct {
	*Plan
	Target
	clusterID   string // of the new cluster
	directoryID [16]byte
	salt        func() uint64

	expiredAges map[core.TopicID]time.Duration
	holdDenied  error // why the hold could not be stored
}

func (x *execution) dry() bool { return x.Files == nil }

// put uploads an object, unless this is a dry run.
func (x *execution) put(ctx context.Context, key string, b []byte) error {
	if x.dry() {
		return nil
	}
	return put(ctx, x.options.Store, key, b)
}

// DryRun downloads and checks everything that Execute would, but stores nothing. It also looks for the
// offloaded objects. It uses only the target's Now and Progress.
func (p *Plan) DryRun(ctx context.Context, to Target) error {
	var salts atomic.Uint64
	x := &execution{Plan: p, Target: Target{Now: to.Now, Progress: to.Progress}, clusterID: "dry-run",
		directoryID: [16]byte{1}, salt: func() uint64 { return salts.Add(1) }}
	state, err := x.newMetadata()
	if err != nil {
		return err
	}
	return x.installPartitions(ctx, state)
}

// Execute fills the data directory and returns the new cluster's ID. After an error or a crash, no
// broker starts on the directory, and the restore can be repeated. After an error, it removes its keys
// from the bucket, even if ctx has been canceled.
func (p *Plan) Execute(ctx context.Context, to Target) (string, error) {
	unfinished, err := datadir.CheckRestorable(to.Files)
	if err != nil {
		return "", err
	}
	if unfinished != "" {
		if err := removeUnfinished(ctx, p.options, unfinished); err != nil {
			return "", err
		}
	}
	c := p.options.Config
	// The journal is created in the data directory. The first startup moves it to storage.journal-dir.
	dir, err := datadir.BeginRestore(to.Files, datadir.Options{Shards: c.Broker.Shards,
		JournalBytes: int64(c.Storage.JournalSize), JournalFileBytes: int64(c.Storage.JournalFileSize),
		Rand: to.Rand, Log: to.Log})
	if err != nil {
		return "", err
	}
	x := &execution{Plan: p, Target: to, clusterID: dir.ClusterID, directoryID: dir.DirectoryID, salt: dir.Salt}
	if err = x.fill(ctx, dir); err == nil {
		if err = datadir.FinishRestore(to.Files); err == nil {
			return x.clusterID, nil
		}
		if id, _ := datadir.CheckRestorable(to.Files); id == "" { // the directory may be complete, and need its keys
			return "", err
		}
	}
	if undoErr := x.undo(context.WithoutCancel(ctx)); undoErr != nil {
		err = fmt.Errorf("%w; the restore could not remove its keys from the bucket (%v), so delete the prefix %s",
			err, undoErr, object.ClusterPrefix(x.clusterID))
	}
	return "", err
}

// fill writes the data directory and the new cluster's keys.
func (x *execution) fill(ctx context.Context, dir *datadir.Dir) error {
	state, err := x.newMetadata()
	if err != nil {
		return err
	}
	if err := dir.RaiseLevel(state.FeatureLevel()); err != nil {
		return err
	}
	if err := x.startHold(ctx); err != nil {
		return err
	}
	if x.Held {
		if err := x.findPoints(ctx); err != nil {
			return err
		}
	}
	if err := x.installPartitions(ctx, state); err != nil {
		return err
	}
	if err := x.finishHold(ctx); err != nil {
		return err
	}
	return x.installMetadata(ctx, state)
}

// undo removes the keys of a restore that has failed.
func (x *execution) undo(ctx context.Context) error {
	if err := deletePrefix(ctx, x.options, object.MetadataPrefix(x.clusterID)); err != nil {
		return err
	}
	return removeUnfinished(ctx, x.options, x.clusterID)
}

// removeUnfinished deletes what an unfinished restore has uploaded. It leaves a prefix that has a
// snapshot alone, because a copy of the data directory may have finished and be in use.
func removeUnfinished(ctx context.Context, o Options, id string) error {
	if _, err := snapshotKeys(ctx, o.Store, id); !errors.Is(err, ErrUnknownCluster) {
		return err
	}
	if err := Release(ctx, o, id); err != nil {
		return err
	}
	keys, err := list(ctx, o.Store, object.PartitionsPrefix(id), false)
	if err != nil {
		return err
	}
	return deleteKeys(ctx, o, slices.DeleteFunc(keys, func(k core.BucketKey) bool {
		partition, _ := object.ParsePartitionKey(id, k.Key)
		_, isPage := object.ParseDataKey(id, partition, k.Key)
		_, isPoint := object.ParsePointKey(id, partition, k.Key)
		return !isPage && !isPoint
	}))
}

// newMetadata derives the new cluster's metadata from the snapshot.
func (x *execution) newMetadata() (*cluster.Metadata, error) {
	c := x.options.Config
	state := x.Snapshot.State.RestoredFor(x.clusterID,
		cluster.NodeRegister{Node: c.Broker.NodeID, DirectoryID: x.directoryID}, x.Now)
	if err := state.AddCoordinatorTopics(x.randomTopicID(), x.randomTopicID(),
		cluster.Rules{Node: c.Broker.NodeID, ReplicasDefault: uint16(c.Replication.Factor)}); err != nil {
		return nil, fmt.Errorf("cannot create the internal topics: %w", err)
	}
	return state, nil
}

func (x *execution) randomTopicID() (id core.TopicID) {
	binary.BigEndian.PutUint64(id[:], x.salt())
	binary.BigEndian.PutUint64(id[8:], x.salt())
	return id
}

// installPartitions writes the logs of all of the new cluster's partitions.
func (x *execution) installPartitions(ctx context.Context, state *cluster.Metadata) error {
	topics := slices.Clone(x.Topics)
	for _, name := range core.CoordinatorTopics {
		if t := state.View().TopicByName(name); x.Snapshot.State.View().TopicByName(name) == nil {
			topics = append(topics, newTopic(t))
		}
	}
	x.Warnings, x.expiredAges = slices.Concat(x.Snapshot.Warnings, x.rackWarnings()), map[core.TopicID]time.Duration{}
	var mu sync.Mutex
	done := 0
	err := x.eachPartition(ctx, topics, func(ctx context.Context, t *Topic, number int) error {
		id := t.Partitions[number].ID
		p := &partition{execution: x, topic: t, number: number, id: id, log: x.newLog(t.Topic, number, id),
			keys: t.listed[number]}
		epoch, err := p.install(ctx)
		if err != nil {
			return fmt.Errorf("partition %d of topic %s: %w", number, core.Quote(t.Name), err)
		}
		mu.Lock()
		defer mu.Unlock()
		state.NoteRestoredEpoch(epoch)
		x.Warnings = append(x.Warnings, p.warnings...)
		if t.Points[number], t.Ends[number] = (point.Key{}), p.log.Next.Offset; p.source != nil {
			t.Points[number] = p.source.Key
			x.expiredAges[t.ID] = max(x.expiredAges[t.ID], p.expiredAge(p.source))
		}
		if done++; x.Progress != nil {
			x.Progress(done, state.Partitions())
		}
		return nil
	})
	if err == nil {
		err = cmp.Or(x.extendRetention(state), x.warnOfUnknownPartitions(ctx))
	}
	slices.SortStableFunc(x.Warnings, func(a, b Warning) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return err
}

// warnOfUnknownPartitions reports the partitions that are newer than the snapshot. They may be the only
// sign that a newer snapshot is missing.
func (x *execution) warnOfUnknownPartitions(ctx context.Context) error {
	s := x.Snapshot
	keys, err := list(ctx, x.options.Store, object.PartitionsPrefix(s.Cluster), true)
	keys = slices.DeleteFunc(keys, func(k core.BucketKey) bool {
		id, ok := object.ParsePartitionKey(s.Cluster, k.Key)
		_, _, status := s.State.Partition(id)
		return !ok || status != cluster.PartitionUnknown
	})
	if len(keys) > 0 {
		x.Warnings = append(x.Warnings, Warning{Partition: -1, Loss: true, Text: fmt.Sprintf(
			"Partitions that are newer than the metadata snapshot are left out: %d, starting with %s. Look for a newer snapshot in the bucket's versions.",
			len(keys), keys[0].Key)})
	}
	return err
}

// installMetadata writes the metadata log and uploads the same state. The upload is what makes the
// new prefix a cluster, so it comes after all restore points have been copied.
func (x *execution) installMetadata(ctx context.Context, state *cluster.Metadata) error {
	token := max(x.salt(), 1)
	state.ResetRemote(token, x.Now.UnixMilli())
	stored := &format.State{Index: 1, Term: 1, Owner: state.AppendSnapshot(nil)}
	stored.Epochs.Add(1, 1, 0)
	log := x.newLog(&core.Topic{Config: x.options.Config.TopicDefaults()}, 0, core.MetadataPartition)
	if err := x.appendFrame(log, format.FrameNoop, 1, nil); err != nil {
		return err
	}
	if err := errors.Join(log.Finish(stored), x.Files.SyncDir(format.TopicsDir)); err != nil {
		return err
	}
	key := object.MetadataKey(x.clusterID, object.MetadataName{Epoch: state.Epoch(), Token: token})
	return put(ctx, x.options.Store, key, state.AppendRemoteSnapshot(nil))
}
