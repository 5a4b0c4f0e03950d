// Package bucket connects a broker to the object storage that tiered topics are uploaded to.
//
// A Store runs one request and blocks. The packages dir, s3 and mem each implement one, and
// buckettest checks that they behave alike. Offline commands use a Store directly. Shards use a
// Driver, which runs each request on its own goroutine.
package bucket

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/dir"
	"github.com/pulsemq/pulsemq/segment/bucket/s3"
	"github.com/pulsemq/pulsemq/segment/object"
)

// Store is a bucket. It is safe for concurrent use.
type Store interface {
	// Do runs a request and sets its result. It gives up if ctx ends or the request has made no
	// progress for core.BucketDeadline, and never uses the request's Data afterward.
	Do(ctx context.Context, op *core.BucketOp)
}

// ErrNotConfigured is returned for a cluster node without remote.url.
var ErrNotConfigured = errors.New(
	"a cluster has no default bucket: set remote.url to s3://BUCKET/PREFIX or to a shared directory")

// Location returns remote.url, or a standalone broker's default. It returns "" if there is neither.
func Location(c *core.Config) string {
	if c.Remote.URL != "" || c.Cluster.Enabled() {
		return c.Remote.URL
	}
	return filepath.Join(c.Storage.DataDir, core.RemoteDir)
}

// Open returns the configured bucket. It sends no request and creates nothing.
func Open(c *core.Config) (Store, error) {
	if _, _, ok := c.Remote.S3(); ok {
		store, err := s3.Open(&c.Remote)
		if err != nil {
			return nil, err
		}
		return store, nil
	}
	location := Location(c)
	if location == "" {
		return nil, ErrNotConfigured
	}
	// A directory that the operator names must exist, because it may be a volume that is not mounted.
	store := dir.Open(location, c.Remote.URL == "")
	store.Requires = requiredFor
	return store, nil
}

// ShareDisk makes a store that is a directory on the broker's own disk pass its writes to the disk
// scheduler. It has no effect on other stores.
func ShareDisk(store Store, c *core.Config, write func(bytes int64, write func(fsync bool) error) error) {
	if s, ok := store.(*dir.Store); ok {
		s.Disk = &dir.SharedDisk{Dir: c.Storage.DataDir, Write: write}
	}
}

// requiredFor lets objects be put only next to their cluster's metadata. A volume that is unmounted
// leaves an empty directory, and objects put there would vanish when it is mounted again.
func requiredFor(key string) string {
	cluster, _, _ := strings.Cut(key, "/")
	if id, ok := object.ParsePartitionKey(cluster, key); ok && strings.HasPrefix(key, object.DataPrefix(cluster, id)) {
		return object.MetadataPrefix(cluster)
	}
	return ""
}
