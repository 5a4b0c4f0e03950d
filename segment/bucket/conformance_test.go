package bucket_test

import (
	"path/filepath"
	"testing"

	"github.com/pulsemq/pulsemq/segment/bucket"
	"github.com/pulsemq/pulsemq/segment/bucket/buckettest"
	"github.com/pulsemq/pulsemq/segment/bucket/dir"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
)

// tools/system/remote runs the same tests against a real S3 server.

func TestMemory(t *testing.T) {
	buckettest.Conformance(t, func(*testing.T) bucket.Store { return &mem.Store{} })
}

func TestDirectory(t *testing.T) {
	buckettest.Conformance(t, func(t *testing.T) bucket.Store {
		return dir.Open(filepath.Join(t.TempDir(), "remote"), true)
	})
}
