package inspect

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/segment/object"
)

func TestDescribeManifest(t *testing.T) {
	m := &object.Manifest{Offloads: true, Fenced: true, Verified: object.Unverified}
	m.Add(object.Entry{Cluster: "c", Name: object.Name{Next: 9, Epoch: 2, Nonce: 255}, Base: 4, Size: 5000,
		RecordBytes: 904}, 7, object.Paging{})
	const want = "remote end at offset 9 and index 7, 904 bytes, offloads, fenced, unverified, object " +
		"00000000000000000009-00000000000000000002-00000000000000ff of cluster c with offsets [4, 9)"
	if got := describeManifest(m.Append(nil)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := describeManifest(m.Append(nil)[:50]); !strings.Contains(got, object.ErrCorrupt.Error()) {
		t.Errorf("a truncated manifest is described as %q", got)
	}
}
