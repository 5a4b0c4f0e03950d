package datadir

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// On a small disk, the journals of a new data directory are sized to leave space for records.
func TestJournalFitsTheDisk(t *testing.T) {
	const free = 300 << 20
	var said bytes.Buffer
	files := mem.New()
	files.SetCapacity(free)
	o := Options{Shards: 2, JournalBytes: 512 << 20, JournalFileBytes: 64 << 20,
		Log: slog.New(slog.NewTextHandler(&said, nil))}
	d, err := Open(files, o)
	if err != nil {
		t.Fatal(err)
	}
	total := int64(0)
	for _, shard := range d.journals {
		if len(shard) != 8 {
			t.Errorf("%d files, asked for were 8", len(shard))
		}
		for _, l := range shard {
			total += l.Bytes
		}
	}
	if total > free/4 || total < free/5 {
		t.Errorf("journals of %d bytes on a disk of %d", total, free)
	}
	if !strings.Contains(said.String(), "storage.journal-size") {
		t.Errorf("nothing names the key: %s", said.String())
	}
	if again, err := Open(files, o); err != nil || again.layout != d.layout {
		t.Fatalf("the next start: %v", err)
	}
}

// A data directory that a newer release has irreversibly upgraded is rejected before anything is
// read or changed.
func TestDirectoryFromANewerRelease(t *testing.T) {
	o := Options{Shards: 1, JournalBytes: 4 << 20, JournalFileBytes: 1 << 20}
	for level := core.LevelFirst; level <= core.LevelNewest+1; level++ {
		rejected := level > core.LevelNewest
		files := mem.New()
		d, err := Open(files, o)
		if err != nil {
			t.Fatal(err)
		}
		if err := d.saveMeta(format.LevelPath, d.layout, format.LevelBody(level)); err != nil {
			t.Fatal(err)
		}
		more := o
		more.Shards = 2 // which would move the journals
		_, err = Open(files, more)
		if errors.Is(err, format.ErrLevel) != rejected {
			t.Errorf("%v: %v", level, err)
		}
		if !rejected {
			continue
		}
		if _, err = Open(files, o); !errors.Is(err, format.ErrLevel) {
			t.Errorf("%v: the next start: %v", level, err)
		}
		if layout, err := format.ReadLayout(files, d.DirectoryID); err != nil ||
			layout.Number != d.layout {
			t.Errorf("%v: layout %+v, %v: the folder was changed", level, layout, err)
		}
	}
}
