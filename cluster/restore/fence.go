package restore

import (
	"context"

	"github.com/pulsemq/pulsemq/segment/object"
)

// finishedNonce identifies the marker which says that a cluster has been replaced. Release 0.4 also left a
// marker with a random nonce when a restore began. Resuming the old cluster deletes both.
const finishedNonce = 0

// Fence makes a cluster stop using the bucket, because a finished restore has replaced it.
func Fence(ctx context.Context, store Store, cluster string) error {
	return put(ctx, store, object.RestoredKey(cluster, finishedNonce), []byte("A restored cluster has replaced this cluster.\n"))
}
