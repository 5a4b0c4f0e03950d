package blockdev

import (
	"io/fs"
	"testing"
	"testing/fstest"
)

func TestPartitionsAndVolumesShareTheirDrive(t *testing.T) {
	link := func(to string) *fstest.MapFile { return &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte(to)} }
	root := fstest.MapFS{
		"sys/dev/block/8:1":              link("../../devices/sda/sda1"),
		"sys/dev/block/8:2":              link("../../devices/sda/sda2"),
		"sys/dev/block/8:16":             link("../../devices/sdb"),
		"sys/dev/block/253:0":            link("../../devices/dm-0"),
		"sys/devices/sda/sda1/partition": {},
		"sys/devices/sda/sda2/partition": {},
		"sys/devices/dm-0/slaves/sda2":   link("../../sda/sda2"),
	}
	dir := t.TempDir()
	for devices, want := range map[[2]string]bool{
		{"8:1", "8:2"}: true, {"8:1", "253:0"}: true, {Of(dir), Of(dir)}: true,
		{"8:1", "8:16"}: false, {"253:0", "8:16"}: false, {"0:40", "0:41"}: false, {"", ""}: false,
	} {
		if got := ShareDrive(root, devices[0], devices[1]); got != want {
			t.Errorf("%q: got %v, want %v", devices, got, want)
		}
	}
}
