package segment

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// FuzzMetaFile replaces the identity or layout file with an arbitrary body that has a valid
// checksum, and opens the directory.
func FuzzMetaFile(f *testing.F) {
	made := func(t fixtureT) (*mem.FS, *datadir.Dir) {
		files := mem.New()
		d, err := datadir.Open(files, smallDir(1))
		if err != nil {
			t.Fatal(err)
		}
		return files, d
	}
	_, first := made(f)
	layout := format.Layout{Journals: [][]format.JournalFile{first.Journal(0).Listed}}
	f.Add(false, uint32(1), layout.Body())
	f.Add(false, uint32(1<<32-1), layout.Body())
	// A negative size.
	f.Add(false, uint32(1), append(binary.BigEndian.AppendUint32(nil, 1), 0, 0, 0, 1, 0, 0, 0, 1,
		0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0))
	f.Add(true, uint32(0), make([]byte, 16))
	f.Fuzz(func(t *testing.T, identity bool, layout uint32, body []byte) {
		files, d := made(t)
		name := format.LayoutPath
		if identity {
			name = format.IdentityPath
		}
		if err := format.WriteFile(files, name, format.MakeMetaFile(d.DirectoryID, layout, body),
			true); err != nil {
			t.Fatal(err)
		}
		for _, shards := range []int{1, 2} {
			dir, err := datadir.Open(files, smallDir(shards))
			if err != nil {
				continue
			}
			if dir.Shards() != shards {
				t.Fatalf("%d shards were asked for, there are %d", shards, dir.Shards())
			}
			o := storeFixtureOptions{slabs: core.HeapSlabs{}}
			for shard := range shards {
				if s, err := OpenStore(dir, core.ShardID(shard),
					Ports{Replicas: fixtureReplicas{}, Disk: files.Driver(mem.DriverOptions{}),
						FS:    files,
						Clock: &fixtureClock{wall: 1, mono: 1}, Workers: &fixtureWorkers{},
						Slabs: o.slabs}, Options{}); err == nil {
					s.Start()
				}
			}
		}
		var out bytes.Buffer
		_, _ = inspect.Verify(files, inspect.NewReport(&out, false))
	})
}
