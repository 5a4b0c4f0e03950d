package restore

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/segment/object"
)

// Fence leaves a marker that makes a cluster stop using the bucket, because the restored cluster
// depends on its objects. It does nothing if the bucket has no such cluster.
//
// Call it before NewPlan. A leader looks for the marker after it has chosen the restore points that a
// sweep preserves, so a sweep that has missed the marker spares all that the plan can select.
func Fence(ctx context.Context, store Store, cluster string, now time.Time) error {
	if _, err := snapshotKeys(ctx, store, cluster); errors.Is(err, ErrUnknownCluster) {
		return nil
	} else if err != nil {
		return err
	}
	var nonce [8]byte
	_, _ = rand.Read(nonce[:]) // crypto/rand does not fail
	text := fmt.Sprintf("A restore of this cluster began at %s.\n", now.UTC().Format(time.RFC3339))
	if err := put(ctx, store, object.RestoredKey(cluster, binary.BigEndian.Uint64(nonce[:])), []byte(text)); err != nil {
		return fmt.Errorf("cannot fence the old cluster: %w", err)
	}
	return nil
}

// finishedNonce identifies the marker of a finished restore. Resuming the old cluster deletes it, like
// any other marker.
const finishedNonce = 0

// MarkFinished records that a restore has replaced a cluster, which allows pruning it. A fence alone
// doesn't show that, because the restore may have failed.
func MarkFinished(ctx context.Context, store Store, cluster, successor string) error {
	text := fmt.Sprintf("Cluster %s has replaced this cluster.\n", successor)
	return put(ctx, store, object.RestoredKey(cluster, finishedNonce), []byte(text))
}
