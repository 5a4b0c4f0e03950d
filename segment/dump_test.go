package segment

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// dumpText dumps a file as text.
func dumpText(t testing.TB, files *formattest.Dir, name string) (string, *inspect.Report) {
	t.Helper()
	var out bytes.Buffer
	r := inspect.NewReport(&out, false)
	if err := inspect.Dump(files, name, r); err != nil {
		t.Fatal(err)
	}
	return out.String(), r
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, p := range parts {
		if !strings.Contains(text, p) {
			t.Errorf("%q is missing in\n%s", p, text)
		}
	}
}

func TestDumpEachKindOfFile(t *testing.T) {
	d := newDataDir(t)
	text, r := dumpText(t, d.files, d.stem(0)+format.LogExtension)
	contains(t, text, "segment, 12288 bytes, directory ID 010203",
		"partition 3 (id 17), segment 4, base offset 0, base index 1",
		"4096  write-mark partition id 17 index 0",
		"data       offsets [0, 2) partition id 17 index 1 term 1 generation 1",
		"batch      offsets [0, 2) epoch 1, 2 records, none", "create time 10 to 12", "noop",
		"2 records, lz4", "producer 900 epoch 2 sequence 40",
		"appended 2001-09-09T01:46:41Z", "durable up to index 2")
	if r.Corruptions+r.Torn+r.Warnings != 0 {
		t.Fatal(text)
	}
	text, _ = dumpText(t, d.files, d.stem(0)+format.IndexExtension)
	contains(t, text, "4160  entry      offset 0 index 1 term 1, max timestamp before: none",
		"1 entries", "next offset 4, last index 3", "max timestamp 30 in the log entry at offset 2")
	text, _ = dumpText(t, d.files, d.stem(1)+format.StateExtension)
	contains(t, text, "at index 5 term 2 generation 2, segment 5",
		"next offset 6, partition state 5 bytes", "epoch 2 starts at index 4, offset 4")
	text, _ = dumpText(t, d.files, format.JournalPath(1, 0, 1))
	contains(t, text, "journal", "layout 1, shard 0, file 1, generation 1",
		"write      sequence 8, synced up to 7", "generation 2 begins at index 4", "offsets [4, 5)")
	text, _ = dumpText(t, d.files, format.JournalPath(1, 0, 2))
	contains(t, text, "checkpoint", "1 entries")
	text, r = dumpText(t, d.files, "meta/identity")
	contains(t, text, "meta/identity: meta")
	if r.Corruptions != 0 {
		t.Fatal(text)
	}
}

func TestDumpReportsCorruptionInPlace(t *testing.T) {
	d := newDataDir(t)
	name := d.stem(1) + format.LogExtension
	good, _ := dumpText(t, d.files, name)
	b := d.files.Get(t, name)
	b[d.logs[1].Positions[1].Position+format.FrameHeaderBytes+20] ^= 1
	text, r := dumpText(t, d.files, name)
	contains(t, text,
		"DAMAGE "+name+" positions [4160, 8192): log entry: payload checksum mismatch; partition id 17; indexes [4, 5); offsets [4, 5)",
		"offsets [5, 6)")
	if r.Corruptions != 1 || strings.Count(text, "\n") != strings.Count(good, "\n")-1 {
		t.Fatal(text)
	}
}

// TestDumpWithoutHeader: the frames are still shown when the first block is lost.
func TestDumpWithoutHeader(t *testing.T) {
	d := newDataDir(t)
	name := d.stem(0) + format.LogExtension
	clear(d.files.Get(t, name)[:format.FileHeaderBytes])
	text, r := dumpText(t, d.files, name)
	contains(t, text, "file header: bad magic",
		"using partition id 17 from the segment's first write", "offsets [0, 2)",
		"offsets [2, 4)")
	if r.Corruptions != 1 || r.Warnings != 1 {
		t.Fatal(text)
	}
	clear(d.files.Get(t, name)[:2*format.FileHeaderBytes])
	if text, r = dumpText(t, d.files, name); r.Corruptions != 2 {
		t.Fatal(text)
	}
}

// Bad bytes are reported as a torn tail, not as corruption, unless the header of a later write (its
// write mark) shows that they had been fsynced.
func TestDumpTornTail(t *testing.T) {
	d := newDataDir(t)
	name := d.stem(1) + format.LogExtension
	d.files.Get(t, name)[d.logs[1].Positions[3].Position+9] ^= 1
	text, r := dumpText(t, d.files, name)
	contains(t, text, "TORN TAIL "+name)
	if r.Torn != 1 || r.Corruptions != 0 {
		t.Fatal(text)
	}
	name = format.JournalPath(1, 0, 2)
	d.files.Get(t, name)[d.journals[1].Positions[1].Position+70] ^= 1
	text, r = dumpText(t, d.files, name)
	contains(t, text, "TORN TAIL "+name, "journal write 11 is incomplete")
	if r.Torn != 1 || r.Corruptions != 0 {
		t.Fatal(text)
	}
}

func TestDumpJSONLines(t *testing.T) {
	d := newDataDir(t)
	kinds := map[string]int{}
	for _, name := range d.files.Names() {
		var out bytes.Buffer
		if err := inspect.Dump(d.files, name, inspect.NewReport(&out, true)); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(out.String()) {
			var l struct{ Line, File string }
			if err := json.Unmarshal([]byte(line), &l); err != nil || l.File != name {
				t.Fatal(err, line)
			}
			kinds[l.Line]++
		}
	}
	for kind, want := range map[string]int{"file": 10, "frame": 13, "group": 4, "entry": 2,
		"index": 2, "state": 2} {
		if kinds[kind] != want {
			t.Errorf("%d lines of %s, want %d", kinds[kind], kind, want)
		}
	}
}

// Dump handles every bit flip and every truncation without panicking.
func TestDumpAnyBytes(t *testing.T) {
	long(t)
	d := newDataDir(t)
	for _, name := range d.files.Names() {
		good := bytes.Clone(d.files.Get(t, name))
		for at := 0; at < len(good); at += 13 {
			d.files.Put(name, good[:at])
			dumpText(t, d.files, name)
			b := bytes.Clone(good)
			b[at] ^= 0xff
			d.files.Put(name, b)
			dumpText(t, d.files, name)
		}
		d.files.Put(name, good)
	}
}
