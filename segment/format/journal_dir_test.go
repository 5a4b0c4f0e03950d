package format_test

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

var journalDirOwner = [16]byte{1}

func metaFileWith(t testing.TB, name string, body []byte) *mem.FS {
	files := mem.New()
	if err := files.MakeDir(format.MetaDir); err != nil {
		t.Fatal(err)
	}
	if err := format.WriteFile(files, name, format.MakeMetaFile(journalDirOwner, 0, body), true); err != nil {
		t.Fatal(err)
	}
	return files
}

// These bytes are stored formats, and must never change.
func TestJournalDirVectors(t *testing.T) {
	const files = "00000001" + "00000001" + "00000002" + "0000000000100000"
	layout := format.Layout{Journals: [][]format.JournalFile{{{Number: 2, Bytes: 1 << 20}}}}
	for vector, dir := range map[string]format.JournalDir{
		files: {},
		files + "0000000000000003" + "0000000000000005" + "2f6a": {Path: "/j", Token: 3, NextToken: 5},
	} {
		layout.JournalDir = dir
		if got := hex.EncodeToString(layout.Body()); got != vector {
			t.Errorf("%+v is encoded as %s, want %s", layout, got, vector)
		}
		read, err := format.ReadLayout(metaFileWith(t, format.LayoutPath, layout.Body()), journalDirOwner)
		if err != nil || !reflect.DeepEqual(read, layout) {
			t.Errorf("read %+v, %v, want %+v", read, err, layout)
		}
	}
	body, _ := hex.DecodeString("0000000000000003" + "01" + "2f64")
	want := format.JournalID{DirectoryID: journalDirOwner, Token: 3, Stopped: true, DataDir: "/d"}
	id, err := format.ReadJournalID(metaFileWith(t, format.JournalIDPath, body), journalDirOwner)
	if err != nil || id != want || !reflect.DeepEqual(id.File(), format.MakeMetaFile(journalDirOwner, 0, body)) {
		t.Errorf("read %+v, %v, want %+v and the same bytes when it is written", id, err, want)
	}
}

func FuzzJournalID(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x00\x00\x00\x03\x01/data"))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, body []byte) {
		id, err := format.ReadJournalID(metaFileWith(t, format.JournalIDPath, body), journalDirOwner)
		if err == nil && len(id.File()) != len(format.MakeMetaFile(journalDirOwner, 0, body)) {
			t.Errorf("%x was read as %+v, which has another length", body, id)
		}
	})
}
