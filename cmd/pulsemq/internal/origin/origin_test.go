package origin

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestCopyIsRecognizedAndARenameIsNot(t *testing.T) {
	top := t.TempDir()
	dir, renamed, copied := filepath.Join(top, "a"), filepath.Join(top, "b"), filepath.Join(top, "c")
	stateOf := func(dir string) State {
		t.Helper()
		state, err := Check(dir)
		must(t, err)
		return state
	}
	want := func(dir string, state State) {
		t.Helper()
		if got := stateOf(dir); got != state {
			t.Fatalf("%s has the state %d, want %d", dir, got, state)
		}
	}
	must(t, os.Mkdir(dir, 0o700))
	want(dir, Unrecorded)
	must(t, Record(dir))
	must(t, os.Rename(dir, renamed))
	must(t, os.Chmod(filepath.Join(renamed, FileName), 0o660))
	want(renamed, Original)
	for tries := 0; tries == 0 || stateOf(copied) == Original && tries < 10_000; tries++ { // creation times are coarse
		must(t, os.RemoveAll(copied))
		must(t, os.CopyFS(copied, os.DirFS(renamed)))
	}
	want(copied, Copy)
	must(t, Record(copied))
	want(copied, Original)
	must(t, RecordReboot(copied))
	want(copied, Rebooted)
	must(t, os.WriteFile(filepath.Join(copied, FileName), nil, 0o600))
	want(copied, Copy)
}

func TestAnUnreadableRecordProvesNoCopy(t *testing.T) {
	for name, check := range map[string]func(string) (State, error){FileName: Check, nodeFileName: CheckNode} {
		dir := t.TempDir()
		must(t, os.Mkdir(filepath.Join(dir, name), 0o700)) // every read of it fails
		if state, err := check(dir); err == nil {
			t.Errorf("%s: got the state %d, want an error", name, state)
		}
	}
}

func TestARebootIsNotACopy(t *testing.T) {
	at := func(disks, volume, machine string) identity {
		ids := strings.Fields(machine)
		return identity{Created: 1, Inode: 2, Disks: strings.Fields(disks), Volume: volume, Boot: ids[0], Hardware: ids[1:],
			portable: disks == "ebs"}
	}
	withID, withoutID := at("a", "vdb", "boot mac"), at("", "vdb", "boot mac")
	for name, c := range map[string]struct {
		recorded, actual identity
		differs          bool
	}{
		"a volume from a snapshot":     {withID, at("b", "vdb", "boot mac"), true},
		"a clone that keeps the ID":    {withID, at("a", "vdb", "boot2 mac2"), true},
		"a cloud volume that moves":    {at("ebs", "vdb", "boot mac"), at("ebs", "vdc", "boot2 mac2"), false},
		"a container after a reboot":   {at("a", "vdb", "boot"), at("a", "vdb", "boot2"), false},
		"a volume that has grown":      {withID, at("b a", "vdb", "boot mac"), false},
		"an image on a disk of no ID":  {withID, at("", "vdb", "boot2 mac2"), true},
		"a restart":                    {withoutID, withoutID, false},
		"a reboot":                     {withoutID, at("", "vdb", "boot2 mac"), false},
		"a cloned machine":             {withoutID, at("", "vdb", "boot2 mac2"), true},
		"an image on the same machine": {withoutID, at("", "loop0", "boot mac"), true},
		"a reboot without any ID":      {at("", "vdb", "boot"), at("", "vdb", "boot2"), false},
		"a reboot renames the disk":    {at("", "/dev/vdb1", "boot"), at("", "/dev/vdc1", "boot2"), false},
		"a reboot renumbers inodes":    {identity{Inode: 2, Boot: "a"}, identity{Inode: 3, Boot: "b", renumbers: true}, false},
		"a copy after a reboot":        {identity{Inode: 2, Boot: "a"}, identity{Inode: 3, Boot: "b"}, true},
		"a second disk":                {at("", "/dev/vdb", "boot"), at("", "/dev/vdc", "boot"), true},
		"an image after a reboot":      {at("", "/dev/vdb", "boot"), at("", "/dev/loop0", "boot2"), true},
		"a ZFS clone after a reboot":   {at("", "tank/a", "boot"), at("", "tank/b", "boot2"), true},
		"copied files":                 {identity{Created: 1, Inode: 2}, identity{Created: 3, Inode: 2}, true},
		"renumbered inodes":            {identity{Created: 1, Inode: 2}, identity{Created: 1, Inode: 3}, false},
		"no creation time":             {identity{Created: 1, Inode: 2}, identity{Inode: 2}, false},
		"no creation time in a copy":   {identity{Created: 1, Inode: 2}, identity{Inode: 3}, true},
	} {
		if c.actual.differs(c.recorded) != c.differs {
			t.Errorf("%s: want differs to be %v", name, c.differs)
		}
	}
}

func TestRemountDoesNotMakeANodeACopy(t *testing.T) {
	for _, renumbers := range []bool{false, true} {
		if got := (identity{Inode: 2, renumbers: renumbers}).differsBeyondRemount(identity{Inode: 1}); got == renumbers {
			t.Errorf("renumbers is %v: a new inode number counts as a copy: %v", renumbers, got)
		}
	}
}
