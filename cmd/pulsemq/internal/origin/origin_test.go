package origin

import (
	"os"
	"path/filepath"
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
	want := func(dir string, state State) {
		t.Helper()
		if got := Check(dir); got != state {
			t.Fatalf("%s has the state %d, want %d", dir, got, state)
		}
	}
	must(t, os.Mkdir(dir, 0o700))
	want(dir, Unrecorded)
	must(t, Record(dir))
	must(t, os.Rename(dir, renamed))
	must(t, os.Chmod(filepath.Join(renamed, FileName), 0o660))
	want(renamed, Original)
	for tries := 0; tries == 0 || Check(copied) == Original && tries < 10_000; tries++ { // creation times are coarse
		must(t, os.RemoveAll(copied))
		must(t, os.CopyFS(copied, os.DirFS(renamed)))
	}
	want(copied, Copy)
	must(t, Record(copied))
	want(copied, Original)
	must(t, os.WriteFile(filepath.Join(copied, FileName), nil, 0o600))
	want(copied, Copy)
}

func TestOnlyWhatBothIdentitiesKnowCounts(t *testing.T) {
	recorded := identity{Created: 1, Inode: 2, Disk: "a"}
	for actual, differs := range map[identity]bool{
		{1, 2, "b"}: true, {3, 2, "a"}: true, {0, 3, "a"}: true,
		{1, 2, ""}: false, {1, 3, "a"}: false, {0, 2, "a"}: false,
	} {
		if actual.differs(recorded) != differs {
			t.Errorf("%+v differs from %+v: want %v", actual, recorded, differs)
		}
	}
}
