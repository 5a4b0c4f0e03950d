package origin

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAPartitionHasTheIDOfItsDisk(t *testing.T) {
	sys := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(sys, "nvme0n1", "p1"), 0o700))
	must(t, os.WriteFile(filepath.Join(sys, "nvme0n1", "wwid"), []byte("eui.0123\n"), 0o600))
	must(t, os.WriteFile(filepath.Join(sys, "nvme0n1", "p1", "partition"), []byte("1\n"), 0o600))
	must(t, os.Symlink("nvme0n1/p1", filepath.Join(sys, "259:1")))
	for device, want := range map[string]string{"nvme0n1": "eui.0123", "259:1": "eui.0123", "0:50": ""} {
		if got := diskID(filepath.Join(sys, device)); got != want {
			t.Errorf("%s has the ID %q, want %q", device, got, want)
		}
	}
}
