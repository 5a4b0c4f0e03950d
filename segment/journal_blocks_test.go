package segment

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// movingFS is a copy-on-write file system: a file is overwritten in place only if that was
// requested while it was empty.
type movingFS struct {
	core.FS
	stays  map[string]bool
	always bool // every file is copy-on-write
}

func (m *movingFS) OwnBlocks(path string) error {
	f, err := m.OpenRead(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if size, err := f.Size(); err != nil || size == 0 && !m.always {
		m.stays[path] = true
		return err
	}
	if !m.stays[path] {
		return core.ErrDiskCopyOnWrite
	}
	return nil
}

func (m *movingFS) Rename(path, pathNew string) error {
	m.stays[pathNew] = m.stays[path]
	return m.FS.Rename(path, pathNew)
}

// Startup replaces a copy-on-write journal file with one that is overwritten in place, without
// losing data.
func TestJournalGetsItsOwnBlocks(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	for range 20 {
		o.append(3, 100)
		r.settle()
	}
	history := o.history
	system := &movingFS{stays: map[string]bool{}}
	r.options.files = func(files core.FS) core.FS { system.FS = files; return system }
	for range 2 {
		r.crash(1, dropAll)
		for _, l := range r.dataDir.Journal(0).Listed {
			if name := format.JournalPath(r.dataDir.Layout(), 0, l.Number); !system.stays[name] {
				t.Fatalf("%s moves what is written over", name)
			}
		}
		o = r.open(16)
		r.store.Start()
		o.history = history
		o.check(0)
		r.settle()
	}
}

func TestFileSystemThatRelocatesBlocksIsReported(t *testing.T) {
	var said bytes.Buffer
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.files = func(files core.FS) core.FS {
			return &movingFS{FS: files, stays: map[string]bool{}, always: true}
		}
		o.dataDir.Log = slog.New(slog.NewTextHandler(&said, nil))
	})
	o := r.serve(16)[0]
	o.append(1, 10)
	r.settle()
	o.check(0)
	if n := strings.Count(said.String(), "will exit if the disk fills up"); n != 1 {
		t.Fatalf("told %d times: %s", n, said.String())
	}
}
