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
	downloads := 0
	b.damaged, b.fail = true, func(op *core.BucketOp) error {
		if op.Kind == core.BucketGet && op.Key == top.Key(b.id) {
			downloads++
			page[len(page)-1] ^= 1 // the second download undoes this
		}
		return nil
	}
	b.verify()
	if s := b.status(); downloads != 2 || s.MissingObjects != 0 {
		t.Fatalf("after %d downloads, the status is %+v; want 2 downloads and no missing object", downloads, s)
	}
}
