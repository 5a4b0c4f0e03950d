package restore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
)

const (
	// snapshotBytesMax is more than the size of any metadata snapshot.
	snapshotBytesMax = 4 * core.StateOwnerBytesMax

	// listsMax limits how often a key is looked up again. A live cluster replaces its snapshots and
	// restore points, so one that was just listed may be gone when it is downloaded.
	listsMax = 5
)

// ErrUnknownCluster means that the bucket has no metadata of a cluster.
var ErrUnknownCluster = errors.New("the bucket has no cluster with this ID")

// Snapshot is a cluster's metadata in the bucket.
type Snapshot struct {
	Cluster string
	core.BucketKey
	State *cluster.Metadata
	// Warnings names the newer snapshots that are corrupt.
	Warnings []Warning
}

// Clusters returns the IDs that have a directory in the bucket.
func Clusters(ctx context.Context, store Store) (ids []string, _ error) {
	keys, err := list(ctx, store, "", true)
	for _, k := range keys {
		if id, isDir := strings.CutSuffix(k.Key, "/"); isDir && object.ValidCluster(id) && !insideCluster(k.Key) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// insideCluster reports whether a directory is one of a cluster's own. The bucket's root has those if
// remote.url includes the cluster's ID.
func insideCluster(dir string) bool {
	return "/"+dir == object.MetadataPrefix("") || "/"+dir == object.PartitionsPrefix("")
}

// ReadSnapshot downloads the snapshot that the options name, or else the newest one that is not corrupt.
func ReadSnapshot(ctx context.Context, o Options) (*Snapshot, error) {
	for lists := 1; ; lists++ {
		keys, err := snapshotKeys(ctx, o.Store, o.Cluster)
		if err != nil {
			return nil, err
		}
		s, err := chooseSnapshot(ctx, o, keys)
		if !errors.Is(err, core.ErrObjectMissing) || lists == listsMax {
			return s, err
		}
	}
}

func chooseSnapshot(ctx context.Context, o Options, keys []core.BucketKey) (*Snapshot, error) {
	at := len(keys) - 1
	if o.Snapshot != "" {
		at = slices.IndexFunc(keys, func(k core.BucketKey) bool { return k.Key == o.Snapshot })
	}
	if at < 0 {
		return nil, fmt.Errorf("there is no metadata snapshot %s; the cluster has %s",
			core.Quote(o.Snapshot), keyList(keys))
	}
	for s := (&Snapshot{Cluster: o.Cluster}); ; at-- {
		s.BucketKey = keys[at]
		b, err := s.download(ctx, o.Store)
		switch {
		case errors.Is(err, object.ErrCorrupt) && o.Snapshot == "" && at > 0:
			s.Warnings = append(s.Warnings, Warning{Partition: -1, Text: fmt.Sprintf(
				"The metadata snapshot %s is corrupt, so an older one is used. The latest changes to topics, settings and users may be missing.", s.Key)})
			continue
		case err == nil:
			err = s.parse(b, o.Config.TopicDefaults())
		case !errors.Is(err, core.ErrObjectMissing) && !errors.Is(err, object.ErrCorrupt):
			return nil, err
		}
		if err != nil {
			return nil, unusableSnapshot(s.Key, err, keys[:at])
		}
		if keys = keys[:at+1]; o.Snapshot == "" {
			err = s.checkOwnsAll(keys)
		}
		return s, err
	}
}

// download gets the snapshot. It is corrupt only if its checksum is wrong in two downloads.
func (s *Snapshot) download(ctx context.Context, store Store) ([]byte, error) {
	for range 2 {
		b, err := get(ctx, store, s.Key, s.Size, snapshotBytesMax)
		if end := len(b) - 4; err != nil || end > 0 && binary.BigEndian.Uint32(b[end:]) == proto.CRC(b[:end]) {
			return b, err
		}
	}
	return nil, fmt.Errorf("%w: its checksum is wrong", object.ErrCorrupt)
}

// snapshotKeys lists a cluster's snapshots, oldest first.
func snapshotKeys(ctx context.Context, store Store, id string) ([]core.BucketKey, error) {
	if !object.ValidCluster(id) {
		return nil, ErrUnknownCluster
	}
	keys, err := list(ctx, store, object.MetadataPrefix(id), false)
	keys = slices.DeleteFunc(keys, func(k core.BucketKey) bool {
		_, ok := object.ParseMetadataKey(id, k.Key)
		return !ok
	})
	if err == nil && len(keys) == 0 {
		err = ErrUnknownCluster
	}
	return keys, err
}

func (s *Snapshot) parse(b []byte, defaults core.TopicConfig) error {
	stored, err := cluster.ParseRemoteSnapshot(b, cluster.Options{ClusterID: s.Cluster, Defaults: defaults})
	if err != nil {
		return err
	}
	name := object.MetadataName{Epoch: stored.State.Epoch(), Token: stored.Token}
	if key := object.MetadataKey(stored.ClusterID, name); key != s.Key {
		return fmt.Errorf("it was uploaded as %s", core.Quote(key))
	}
	s.State = stored.State
	return nil
}

func unusableSnapshot(key string, cause error, older []core.BucketKey) error {
	advice := "recover that object from the bucket's versions or a backup"
	if n := len(older); n > 0 {
		advice += ", or use an older snapshot with --snapshot " + older[n-1].Key
	}
	return fmt.Errorf("cannot use the metadata snapshot %s: %w; %s", key, cause, advice)
}

// checkOwnsAll returns an error if a clone of the cluster has uploaded snapshots too. The newest may
// then be the clone's, and lack topics of the original.
func (s *Snapshot) checkOwnsAll(keys []core.BucketKey) error {
	for _, k := range slices.Backward(keys) {
		if name, _ := object.ParseMetadataKey(s.Cluster, k.Key); !s.State.OwnsSnapshot(name.Epoch, name.Token) {
			return fmt.Errorf("two copies of this cluster have written to the bucket; choose one with --snapshot %s or --snapshot %s",
				s.Key, k.Key)
		}
	}
	return nil
}

func keyList(keys []core.BucketKey) string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.Key
	}
	return strings.Join(names, ", ")
}
