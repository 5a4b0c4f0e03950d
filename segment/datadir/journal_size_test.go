package datadir

import (
	"errors"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// openFilled opens a directory and gives its journal files their full size, as a running broker does. It returns the
// size of all journals.
func openFilled(t *testing.T, files *mem.FS, o Options) (d *Dir, total int64) {
	t.Helper()
	d, err := Open(files, o)
	if err != nil {
		t.Fatal(err)
	}
	for shard, list := range d.journals {
		for _, listed := range list {
			f, err := files.Open(format.JournalPath(d.layout, core.ShardID(shard), listed.Number))
			if err != nil {
				t.Fatal(err)
			}
			if size, _ := f.Size(); size < listed.Bytes {
				err = ZeroFile(f, size, listed.Bytes)
			}
			if err := errors.Join(err, f.Close()); err != nil {
				t.Fatalf("cannot fill the journals of %d shards: %v", o.Shards, err)
			}
			total += listed.Bytes
		}
	}
	return d, total
}

func TestJournalsFitTheDiskAfterAChangeOfTheShardCount(t *testing.T) {
	const capacity = 160 << 20
	files := mem.New()
	files.SetCapacity(capacity)
	for _, shards := range []int{2, 4, 2, 1} {
		_, total := openFilled(t, files, Options{Shards: shards, JournalBytes: 64 << 20, JournalFileBytes: 16 << 20})
		if total > capacity/4 || total < capacity/5 {
			t.Fatalf("%d shards have journals of %d bytes, want about a quarter of %d", shards, total, capacity)
		}
	}
}

func TestShardCountThatWouldUseTheReserveIsRejected(t *testing.T) {
	files := mem.New()
	o := Options{Shards: 1, JournalBytes: 4 << 20, JournalFileBytes: 1 << 20, FreeBytesMin: 1 << 30}
	before, _ := openFilled(t, files, o)
	files.SetCapacity(16<<20 + 512<<10) // enough for four journals, but not for the reserve
	o.Shards = 4
	if _, err := Open(files, o); !errors.Is(err, core.ErrDiskFull) || !strings.Contains(err.Error(), "broker.shards=1") {
		t.Fatalf("got %v, want an error that suggests the previous shard count", err)
	}
	o.Shards = 1
	if after, _ := openFilled(t, files, o); after.layout != before.layout {
		t.Errorf("the rejected change replaced layout %d with %d", before.layout, after.layout)
	}
}

// One shard may get all the data that is copied. Its files must take the largest frame, and must not be too many.
func TestSmallerJournalsHaveRoomForTheCopiedData(t *testing.T) {
	files := mem.New()
	files.SetCapacity(400 << 20)
	o := Options{Shards: 1, JournalBytes: 64 << 20, JournalFileBytes: 16 << 20}
	d, _ := openFilled(t, files, o)
	o.Shards = 8
	journals, err := d.planJournals(&o, []int64{60 << 20, 7: 0})
	if err != nil {
		t.Fatal(err)
	}
	for shard, list := range journals {
		if len(list) > 2*4+journalFilesMin || list[0].Bytes < copyFileBytesMin || shard > 0 && list[0].Bytes > 4<<20 {
			t.Errorf("shard %d gets %d files of %d bytes", shard, len(list), list[0].Bytes)
		}
	}
}
