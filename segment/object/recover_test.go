package object_test

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/object"
)

func TestCover(t *testing.T) {
	e := func(base, next core.Offset, epoch core.Term) object.Entry {
		return object.Entry{Name: object.Name{Next: next, Epoch: epoch}, Base: base}
	}
	for _, c := range []struct {
		name       string
		candidates object.Entries
		mayCut     bool
		want       string
	}{
		{"an orphan that leads nowhere", object.Entries{e(0, 10, 1), e(10, 30, 1), e(15, 30, 2)}, false, "0-10@1 10-30@1 "},
		{"a rewrite", object.Entries{e(0, 10, 1), e(10, 20, 1), e(0, 20, 1), e(20, 30, 1)}, false, "0-20@1 20-30@1 "},
		{"a repair", object.Entries{e(0, 20, 1), e(15, 30, 1)}, true, "0-15@1 15-30@1 "},
		{"a gap", object.Entries{e(0, 10, 1), e(5, 25, 1), e(20, 30, 1)}, false, "0-10@1 20-30@1 "},
		{"a lost history", object.Entries{e(0, 10, 1), e(10, 30, 1), e(10, 40, 2000)}, true, "0-10@1 10-30@2000 "},
	} {
		got := ""
		for _, e := range object.Cover(c.candidates, 0, 30, c.mayCut) {
			got += fmt.Sprintf("%d-%d@%d ", e.Base, e.Next, e.Epoch)
		}
		if got != c.want {
			t.Errorf("with %s, got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAnObjectNeverOverlapsTheOneBeforeIt(t *testing.T) {
	merged := formattest.FrameBytes(&format.FrameHeader{Kind: format.FrameData, Partition: partition, Index: 9,
		Term: epoch, BaseOffset: 2, Span: 8}, nil)
	e, data := build(t, object.Builder{Base: 5}, merged, nil)
	if _, err := object.Verify(data, partition, &e); err != nil || e.Base != 5 || e.Next != 10 {
		t.Errorf("got the offsets [%d, %d) and the error %v, want [5, 10)", e.Base, e.Next, err)
	}
}

func TestAPageIsNotRebuiltFromOtherRecords(t *testing.T) {
	page := object.Entry{Level: 1, Name: object.Name{Next: 10}, RecordBytes: 500}
	for bytes, want := range map[int64]int{500: 1, 400: 0} {
		candidates := object.Entries{{Name: page.Name, RecordBytes: bytes}}
		if got := new(object.Manifest).RebuildPage(&page, candidates, 0); len(got) != want {
			t.Errorf("an object of %d bytes yields the entries %v", bytes, got)
		}
	}
}
