package remote_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestSweepRepeatsACorruptDownloadOfAPage(t *testing.T) {
	b := newBroker(t, small)
	b.produce(40)
	b.flush()
	top := b.manifest().Entries[0]
	if !top.IsPage() {
		t.Fatalf("the manifest has no page: %+v", b.manifest())
	}
	page, _ := b.Bucket.Store.Object(top.Key(b.id))
	downloads, lists := 0, 0
	b.corrupted, b.fail = true, func(op *core.BucketOp) error {
		if op.Kind == core.BucketGet && op.Key == top.Key(b.id) {
			downloads++
			page[len(page)-1] ^= 1 // the second download undoes this
		}
		if op.Kind == core.BucketList && downloads == 1 {
			lists++ // the sweep has continued without the page
		}
		return nil
	}
	b.verify()
	if s := b.status(); downloads != 2 || lists != 0 || s.MissingObjects != 0 {
		t.Fatalf("%d downloads with %d lists in between gave the status %+v; want 2, 0 and no missing object",
			downloads, lists, s)
	}
}
