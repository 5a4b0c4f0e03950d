package inspect

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/segment/object"
)

// describeManifest returns the contents of a manifest frame on one line.
func describeManifest(payload []byte) string {
	m, err := object.ParseManifest(payload)
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	fmt.Fprintf(&b, "remote end at offset %d and index %d, %d bytes", m.Next, m.Index, m.Entries.RecordBytes())
	if m.Offloads {
		b.WriteString(", offloads")
	}
	if m.Fenced {
		b.WriteString(", fenced")
	}
	if m.Verified == object.Unverified {
		b.WriteString(", unverified")
	}
	if m.MissingNext > 0 {
		fmt.Fprintf(&b, ", objects missing below offset %d", m.MissingNext)
	}
	for _, g := range m.Gaps {
		fmt.Fprintf(&b, ", gap at offsets [%d, %d)", g.First, g.Next)
	}
	for _, e := range m.Entries {
		kind := "object"
		if e.IsPage() {
			kind = fmt.Sprint("level ", e.Level, " page")
		}
		fmt.Fprintf(&b, ", %s %s of cluster %s with offsets [%d, %d)", kind, e.StoredName(), e.Cluster, e.Base, e.Next)
	}
	return b.String()
}
