package drive

import (
	"io/fs"
	"testing"
	"testing/fstest"
)

func TestFUAIsTrustedOnlyOnRequest(t *testing.T) {
	for _, c := range []struct {
		cache, fua string
		flush      bool
	}{
		{"write through\n", "0\n", false},
		{"write through\n", "1\n", false},
		{"write back\n", "0\n", false},
		{"write back\n", "1\n", true},
		{"write back\n", "", true},
		{"", "0\n", true},
	} {
		root := fstest.MapFS{
			"sys/dev/block/8:0":                 {Mode: fs.ModeSymlink, Data: []byte("../../devices/sda")},
			"sys/dev/block/8:1":                 {Mode: fs.ModeSymlink, Data: []byte("../../devices/sda/sda1")},
			"sys/devices/sda/sda1/partition":    {Data: []byte("1\n")},
			"sys/devices/sda/queue/write_cache": {Data: []byte(c.cache)},
			"sys/devices/sda/queue/fua":         {Data: []byte(c.fua)},
		}
		for device, want := range map[string]bool{"8:0": c.flush, "8:1": c.flush, "0:42": true} {
			cache := Inspect(root, device)
			if got := cache.NeedsFlush(false); got != want {
				t.Errorf("device %s, cache %q, FUA %q: flushing is %v, want %v", device, c.cache, c.fua, got, want)
			}
			if cache.NeedsFlush(true) {
				t.Errorf("device %s, cache %q, FUA %q: flushes although FUA is trusted", device, c.cache, c.fua)
			}
		}
	}
}
