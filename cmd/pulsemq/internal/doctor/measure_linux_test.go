package doctor

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func expectEntries(t *testing.T, dir string, want int) {
	t.Helper()
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != want {
		t.Errorf("want %d entries in the directory, got %v, %v", want, entries, err)
	}
}

// The test file must have no name while it is open, or kill -9 would leave it behind.
func TestMeasuresAnUnnamedFileWithinItsSize(t *testing.T) {
	dir := t.TempDir()
	file, err := unnamedFile(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	const limit = 3 * core.MiB
	block := make([]byte, writeBytes)
	if rate, err := measureWrites(file, block, limit); err != nil || rate <= 0 {
		t.Errorf("want a positive rate, got %v, %v", rate, err)
	}
	if p50, longest, err := measureFsyncs(file, block); err != nil || p50 <= 0 || longest < p50 {
		t.Errorf("want 0 < p50 <= max, got %v, %v, %v", p50, longest, err)
	}
	if info, err := file.Stat(); err != nil || info.Size() > int64(limit) {
		t.Errorf("want a file of at most %v, got %+v, %v", limit, info, err)
	}
	expectEntries(t, dir, 0)
}

func TestNearlyFullDiskIsNotMeasured(t *testing.T) {
	dir, _ := filepath.EvalSymlinks(t.TempDir())
	d := inspectDisk(filepath.Join(dir, "not", "yet"), 1<<60)
	if d.err != nil || d.speed != nil || d.exists || d.dir != dir || d.free <= 0 {
		t.Errorf("want the free space of %s and no measurement, got %+v", dir, d)
	}
	expectEntries(t, dir, 0)
}

func TestDataDirIsResolved(t *testing.T) {
	dir, _ := filepath.EvalSymlinks(t.TempDir())
	in := func(name string) string { return filepath.Join(dir, name) }
	for _, err := range []error{os.Mkdir(in("disk"), 0o700), os.WriteFile(in("file"), nil, 0o600),
		os.Symlink("disk", in("link")), os.Symlink("gone", in("dangling"))} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if d := inspectDisk(in("link"), 1<<60); d.err != nil || !d.exists || d.dir != in("disk") {
		t.Errorf("want the link's target, got %+v", d)
	}
	for _, name := range []string{"file", "file/below", "dangling", "dangling/below"} {
		if d := inspectDisk(in(name), 1<<60); d.err == nil {
			t.Errorf("%s: want an error, got %+v", name, d)
		}
	}
	expectEntries(t, dir, 4)
}
