package drive

import (
	"fmt"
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

func TestOnlyRAID0OfWriteThroughDrivesNeedsNoFlush(t *testing.T) {
	const protected, partition, volatile, hidden = "8:0", "8:1", "8:16", "8:32"
	text := func(s string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(s + "\n")} }
	link := func(to string) *fstest.MapFile { return &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte(to)} }
	for _, c := range []struct {
		level   string
		members []string
		want    Cache
	}{
		{"raid0", []string{protected, partition}, WriteThrough},
		{"raid0", []string{protected, volatile}, WriteBackFUA},
		{"raid0", []string{protected, hidden}, WriteBackFUA},
		{"raid0", []string{protected, ""}, WriteBackFUA},
		{"raid0", []string{protected}, WriteBackFUA}, // the other one is not listed
		{"raid0", nil, WriteBackFUA},
		{"raid1", []string{protected, partition}, WriteBackFUA},
		{"raid5", []string{protected, partition}, WriteBackFUA},
		{"", []string{protected, partition}, WriteBackFUA}, // such as dm-cache
	} {
		root := fstest.MapFS{
			"sys/dev/block/8:0":                 link("../../devices/sda"),
			"sys/dev/block/8:1":                 link("../../devices/sda/sda1"),
			"sys/dev/block/8:16":                link("../../devices/sdb"),
			"sys/dev/block/9:0":                 link("../../devices/md0"),
			"sys/dev/block/259:0":               link("../../devices/md0/md0p1"),
			"sys/devices/sda/sda1/partition":    text("1"),
			"sys/devices/sda/queue/write_cache": text("write through"),
			"sys/devices/sdb/queue/write_cache": text("write back"),
			"sys/devices/md0/md0p1/partition":   text("1"),
			"sys/devices/md0/queue/write_cache": text("write back"),
			"sys/devices/md0/queue/fua":         text("1"),
			"sys/devices/md0/md/level":          text(c.level),
			"sys/devices/md0/md/raid_disks":     text("2"),
		}
		for i, member := range c.members {
			root[fmt.Sprintf("sys/devices/md0/slaves/member%d/dev", i)] = text(member)
		}
		for _, device := range []string{"9:0", "259:0"} {
			if got := Inspect(root, device); got != c.want {
				t.Errorf("device %s, %q over %q: got cache %d, want %d", device, c.level, c.members, got, c.want)
			}
		}
	}
}
