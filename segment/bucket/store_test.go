package bucket

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

func TestAnEmptyMountPointAcceptsNoObjects(t *testing.T) {
	store, err := Open(&core.Config{Remote: core.RemoteConfig{URL: t.TempDir()}})
	if err != nil {
		t.Fatal(err)
	}
	data := put(object.DataKey("c", 2, object.Name{Next: 1}), 1)
	if store.Do(t.Context(), data); !errors.Is(data.Err, core.ErrBucketDenied) {
		t.Errorf("without the cluster's metadata: got %v, want a denial", data.Err)
	}
	get := &core.BucketOp{Kind: core.BucketGet, Key: data.Key, Data: [][]byte{{0}}}
	if store.Do(t.Context(), get); !errors.Is(get.Err, core.ErrBucketDenied) {
		t.Errorf("reading an object: got %v, want a denial instead of a missing object", get.Err)
	}
	for _, op := range []*core.BucketOp{put(object.MetadataKey("c", object.MetadataName{Epoch: 1}), 1), data} {
		if store.Do(t.Context(), op); op.Err != nil {
			t.Error(op.Err)
		}
	}
}
