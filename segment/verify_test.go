package segment

import (
	"bytes"
	"encoding/json"
	"path"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

func verify(t testing.TB, files core.FS) (inspect.VerifySummary, string) {
	t.Helper()
	var out bytes.Buffer
	sum, err := inspect.Verify(files, inspect.NewReport(&out, false))
	if err != nil {
		t.Fatal(err)
	}
	return sum, out.String()
}

func TestVerifyHealthyDirectory(t *testing.T) {
	d := newDataDir(t)
	sum, text := verify(t, d.files)
	want := inspect.VerifySummary{Line: "summary", Partitions: 1, Segments: 2, Indexes: 2,
		States: 2, JournalFiles: 2, Groups: 4, JournalFrames: 2, Frames: 5,
		Batches: 4, Records: 6, Bytes: sum.Bytes}
	if sum != want || !sum.Healthy() {
		t.Fatalf("%+v\n%s", sum, text)
	}
	if strings.Count(text, "\n") != 1 || !strings.HasPrefix(text, "sound: ") {
		t.Fatal(text)
	}
}

// Verify performs no mutating operation.
func TestVerifyIsReadOnly(t *testing.T) {
	d := newDataDir(t)
	d.files.FailAt = 1
	verify(t, d.files)
	for _, name := range d.files.Names() {
		if err := inspect.Dump(d.files, name,
			inspect.NewReport(&bytes.Buffer{}, false)); err != nil {
			t.Fatal(name, err)
		}
	}
	if d.files.Steps != 0 {
		t.Fatalf("%d changing operations", d.files.Steps)
	}
}

// Flips bytes throughout the directory, one at a time. A flip in durable data is corruption; one in
// the journal's tail, which is not recorded as synced, is a torn write.
func TestVerifyFindsFlips(t *testing.T) {
	long(t)
	d := newDataDir(t)
	last := format.JournalPath(1, 0, 2)
	for _, name := range d.files.Names() {
		b := d.files.Get(t, name)
		for at := range b {
			if at%47 != 0 && at != len(b)-1 && !(at%core.DiskAlignment < 200 && at%3 == 0) {
				continue
			}
			b[at] ^= 0x20
			sum, text := verify(t, d.files)
			b[at] ^= 0x20
			inGroup := false // journal padding is no part of any group
			for _, j := range d.journals {
				for _, p := range j.Positions {
					inGroup = inGroup || name == format.JournalPath(1, 0, j.Header.FileNumber) &&
						int64(at) >= p.Position && int64(at) < p.Position+format.GroupHeaderBytes+int64(len(p.Body))
				}
			}
			switch {
			case strings.HasSuffix(name, ".jnl") && at >= format.FileHeaderBytes && !inGroup:
				continue
			case strings.Contains(text, format.ErrPadding.Error()):
				continue // the flip is reported, and nothing is lost
			case name == last && int64(at) >= d.journals[1].Positions[1].Position:
				if sum.Torn == 0 {
					t.Fatalf("%s: flip at %d was not seen\n%s", name, at, text)
				}
			case strings.HasSuffix(name, format.IndexExtension):
				if sum.Warnings == 0 {
					t.Fatalf("%s: flip at %d was not seen\n%s", name, at, text)
				}
			case name == d.stem(1)+format.LogExtension && sum.Torn > 0:
				// The second segment was never synced, so this is a torn write. The journal has the
				// data.
			case sum.Corruptions == 0:
				t.Fatalf("%s: flip at %d was not seen\n%s", name, at, text)
			}
			if sum.Corruptions+sum.Torn+sum.Warnings > 0 && !strings.Contains(text, name) {
				t.Fatalf("%s: flip at %d is reported elsewhere\n%s", name, at, text)
			}
		}
	}
}

// Verify detects missing, duplicate and foreign files, and frames that are out of sequence.
func TestVerifyFindsMistakes(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(d *dataDir)
		corrupts bool
		says     string
		warnings bool
	}{
		"first segment lost": {func(d *dataDir) {
			delete(d.files.Live,
				d.stem(0)+format.LogExtension)
		}, false, "the recorded log start is 0", true},
		"middle segment lost": {func(d *dataDir) {
			third := formattest.NewSegmentWriter(t, formattest.SegmentHeader(6, 8, 7))
			third.Write(5, func() { third.Records(formattest.Record(50, "k", "v")) })
			d.files.Put(d.dir+"/"+format.SegmentName(8, 6)+format.LogExtension, third.Bytes)
			delete(d.files.Live, d.stem(1)+format.LogExtension)
			delete(d.files.Live, format.JournalPath(1, 0, 1))
		}, true, "indexes [4, 6)", true},
		"last segment lost": {func(d *dataDir) {
			delete(d.files.Live, d.stem(1)+format.LogExtension)
			delete(d.files.Live, format.JournalPath(1, 0, 1))
			delete(d.files.Live, format.JournalPath(1, 0, 2))
			delete(d.files.Live, d.stem(1)+format.IndexExtension)
			third := formattest.NewSegmentWriter(t, formattest.SegmentHeader(6, 4, 4))
			third.Write(5, func() {})
			d.files.Put(d.dir+"/"+format.SegmentName(4, 6)+format.LogExtension, third.Bytes)
		}, true, "indexes [4, 6)", true},
		"journal file lost": {func(d *dataDir) {
			delete(d.files.Live,
				format.JournalPath(1, 0, 1))
		}, true, "is missing, although meta/layout lists it", false},
		"list of journals lost": {func(d *dataDir) { delete(d.files.Live, format.LayoutPath) },
			true, "meta/layout: is missing", false},
		"identity lost": {func(d *dataDir) { delete(d.files.Live, format.IdentityPath) },
			true, "meta/identity: is missing", false},
		"middle of the journal lost": {func(d *dataDir) {
			j := formattest.NewJournalWriter(d.journals[1].Header, 14)
			j.Header.FileNumber = 3
			j.Header.Put(j.Bytes)
			j.Group(13, 1)
			d.files.Put(format.JournalPath(1, 0, 3), j.Bytes)
		}, true, "journal writes [12, 14) are missing", false},
		"segment under another name": {func(d *dataDir) {
			d.files.Put(d.dir+"/"+format.SegmentName(77, 9)+format.LogExtension, d.logs[0].Bytes)
		}, true, "foreign file", false},
		"segment of another partition": {func(d *dataDir) {
			h := formattest.SegmentHeader(9, 400, 400)
			h.Partition++
			w := formattest.NewSegmentWriter(t, h)
			d.files.Put(d.dir+"/"+format.SegmentName(400, 9)+format.LogExtension, w.Bytes)
		}, true, "foreign file", false},
		"segment of another broker": {func(d *dataDir) {
			h := formattest.SegmentHeader(9, 400, 400)
			h.DirectoryID[0]++
			w := formattest.NewSegmentWriter(t, h)
			d.files.Put(d.dir+"/"+format.SegmentName(400, 9)+format.LogExtension, w.Bytes)
		}, true, "foreign file: it has directory ID", false},
		"offsets that do not follow": {func(d *dataDir) {
			w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(9, 100, 7))
			w.Gen = 2
			w.Write(6, func() { w.Records(formattest.Record(1, "k", "v")) })
			d.files.Put(d.dir+"/"+format.SegmentName(100, 9)+format.LogExtension, w.Bytes)
		}, true, "log entry 7 begins at offset 100", false},
		"frames missing inside a segment": {func(d *dataDir) {
			w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(6, 5, 6))
			w.Term, w.Gen = 2, 2
			w.Write(5, func() { w.Records(formattest.Record(1, "k", "v")) })
			w.Index += 2
			w.Write(8, func() { w.Records(formattest.Record(1, "k", "v")) })
			d.files.Put(d.dir+"/"+format.SegmentName(5, 6)+format.LogExtension, w.Bytes)
		}, true, "indexes [7, 9)", false},
		"a state of another point": {func(d *dataDir) {
			s := format.State{Index: 3, Segment: 5, Position: format.FileHeaderBytes, NextOffset: 3}
			d.files.Put(d.stem(1)+format.StateExtension,
				format.AppendStateFile(nil, &d.logs[1].Header, &s))
		}, true, "expects index 3 and next offset 3", false},
		"an index of another segment": {func(d *dataDir) {
			x := format.NewIndex(4, 4)
			x.Add(&format.FrameHeader{Kind: format.FrameData, Index: 4, BaseOffset: 4, Span: 1,
				Bytes: 90}, format.FileHeaderBytes+128, 5)
			d.files.Put(d.stem(1)+format.IndexExtension,
				format.AppendIndexFile(nil, &d.logs[1].Header, x))
		}, false, "does not match its segment", true},
		"an unfinished file": {func(d *dataDir) {
			d.files.Put(d.stem(0)+".log.new",
				[]byte("x"))
		}, false, "is incomplete", true},
		"a stray file": {func(d *dataDir) { d.files.Put(d.dir+"/notes.txt", []byte("x")) },
			false, "is not a partition file", true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDataDir(t)
			c.change(d)
			sum, text := verify(t, d.files)
			if (sum.Corruptions > 0) != c.corrupts || (sum.Warnings > 0) != c.warnings ||
				!strings.Contains(text, c.says) {
				t.Fatalf("%+v\n%s", sum, text)
			}
		})
	}
}

// Frames replaced by a later generation are not corruption.
func TestVerifyVoidGenerations(t *testing.T) {
	d := newDataDir(t)
	// Write the entries from index 5 onward again, under a new generation.
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(6, 5, 5))
	w.Term, w.Gen = 3, 3
	w.Write(4, func() {
		w.Records(formattest.Record(60, "x", "another six"))
		w.Records(formattest.Record(61, "y", "seven"))
	})
	d.files.Put(d.dir+"/"+format.SegmentName(5, 6)+format.LogExtension, w.Bytes)
	sum, text := verify(t, d.files)
	if !sum.Healthy() || sum.Warnings != 0 || sum.Discarded != 2 {
		t.Fatalf("%+v\n%s", sum, text)
	}
}

func TestReportJSONLines(t *testing.T) {
	d := newDataDir(t)
	d.files.Get(t,
		d.stem(0)+format.LogExtension)[format.FileHeaderBytes+format.FrameHeaderBytes+format.FrameHeaderBytes+10] ^= 1
	var out bytes.Buffer
	sum, err := inspect.Verify(d.files, inspect.NewReport(&out, true))
	if err != nil || sum.Corruptions != 1 {
		t.Fatal(err, out.String())
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	var corruption inspect.CorruptionLine
	if err := json.Unmarshal([]byte(lines[0]), &corruption); err != nil || corruption.Line != "damage" ||
		corruption.File != d.stem(0)+format.LogExtension ||
		corruption.IndexFirst != 1 || corruption.IndexNext != 2 || *corruption.OffsetFirst != 0 ||
		*corruption.OffsetNext != 2 || corruption.Torn {
		t.Fatal(err, lines[0])
	}
	var summary inspect.VerifySummary
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &summary); err != nil || summary != sum {
		t.Fatal(err, lines)
	}
}

// Verify recognizes every file that a broker creates.
func TestVerifyRecognizesEveryBrokerFile(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(3, 100<<10)
	r.settle()
	if err := r.dataDir.RaiseLevel(core.LevelNewest); err != nil {
		t.Fatal(err)
	}
	r.stop()
	if entries, err := r.fs.List(format.MetaDir); err != nil || len(entries) < 6 {
		t.Fatalf("%d files in %s, want the identity, the layout and the clock with their copies: %v",
			len(entries), format.MetaDir, err)
	}
	if sum, text := verify(t, r.fs); !sum.Healthy() || sum.Warnings > 0 {
		t.Fatal(text)
	}
}

// Files left in the data directory by a storage device or file manager are listed, but are not
// corruption.
func TestVerifyNamesForeignFiles(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(3, 100<<10)
	r.settle()
	r.stop()
	for _, dir := range []string{".", format.MetaDir, format.LayoutDir(1), format.ShardDir(1, 0),
		format.TopicsDir, fixtureIdentity(16).dir()} {
		if err := r.fs.MakeDir(path.Join(dir, "@eaDir")); err != nil {
			t.Fatal(err)
		}
	}
	if f, err := r.fs.Create(format.MetaDir + "/.DS_Store"); err != nil || f.Close() != nil {
		t.Fatal(err)
	}
	sum, text := verify(t, r.fs)
	if !sum.Healthy() {
		t.Fatal(text)
	}
	for _, name := range []string{format.MetaDir + "/@eaDir", format.MetaDir + "/.DS_Store"} {
		if !strings.Contains(text, name) {
			t.Errorf("%s is not named in %s", name, text)
		}
	}
}
