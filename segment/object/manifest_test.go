package object_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// entry returns the entry of object i, which has ten offsets. Timestamps are out of order.
func entry(i int, cluster string) object.Entry {
	base := core.Offset(10 * i)
	return object.Entry{Cluster: cluster, Name: object.Name{Next: base + 10, Epoch: epoch, Nonce: uint64(i)},
		Base: base, Size: 5096, RecordBytes: 1000, MaxTimestamp: int64(i * 37 % 101), FirstAppendTime: int64(base),
		LastAppendTime: int64(base + 9)}
}

func paging(entries int) object.Paging {
	nonce := uint64(1 << 32)
	return object.Paging{Partition: partition, Entries: entries, Nonce: func() uint64 { nonce++; return nonce }}
}

// objectsBelow returns the objects that entries lead to, and checks that each page sums them up.
func objectsBelow(t *testing.T, entries object.Entries, pages map[object.Name][]byte) (all object.Entries) {
	for _, e := range entries {
		if !e.IsPage() {
			all = append(all, e)
			continue
		}
		children, err := object.ParsePage(pages[e.Name], partition, &e)
		if err != nil {
			t.Fatal(err)
		}
		below := objectsBelow(t, children, pages)
		if below.FindTime(0, e.MaxTimestamp) == nil || below.FindTime(0, e.MaxTimestamp+1) != nil ||
			e.RecordBytes != below.RecordBytes() || e.FirstAppendTime != below[0].FirstAppendTime ||
			e.LastAppendTime != below[len(below)-1].LastAppendTime {
			t.Fatalf("%+v doesn't sum up %+v", e, below)
		}
		all = append(all, below...)
	}
	return all
}

func TestPagesKeepEveryObjectReachable(t *testing.T) {
	m, p, pages := &object.Manifest{Offloads: true}, paging(3), map[object.Name][]byte{}
	var added object.Entries
	for i := range 200 {
		e := entry(i, []string{"old", "new"}[i/100])
		before, encoded := m, m.Append(nil)
		m = m.Clone()
		for _, page := range m.Add(e, core.Index(i), p) {
			if page.Entry.Next != e.Next || page.Entry.Cluster != e.Cluster || pages[page.Entry.Name] != nil {
				t.Fatalf("object %+v has completed the page %+v", e, page.Entry)
			}
			pages[page.Entry.Name] = page.Data
		}
		added = append(added, e)
		if !slices.Equal(objectsBelow(t, m.Entries, pages), added) || len(m.Entries) > 2*5 {
			t.Fatalf("after %d objects, the manifest is %+v", len(added), m.Entries)
		}
		if parsed, err := object.ParseManifest(m.Append(nil)); err != nil || !reflect.DeepEqual(parsed, m) {
			t.Fatalf("got %+v, %v; want %+v", parsed, err, m)
		}
		if !slices.Equal(before.Append(nil), encoded) {
			t.Fatal("changing a clone changed the original")
		}
	}
	if want := []object.Origin{{Cluster: "old", Next: 1000}, {Cluster: "new", Next: 2000}}; !slices.Equal(m.Origins, want) {
		t.Errorf("the origins are %v, want %v", m.Origins, want)
	}
	m.DropBelow(1000)
	if first := m.Entries[0]; len(m.Origins) != 1 || first.Base != 810 || m.Bytes(1000) != 119_000 ||
		m.Entries.Find(809) != nil || m.Entries.Find(1999).Next != 2000 || m.Entries.Find(2000) != nil {
		t.Errorf("without the offsets below 1000, the manifest is %+v", m)
	}
}

func TestAFullPageFitsItsLimit(t *testing.T) {
	m, p, long := &object.Manifest{}, paging(0), string(slices.Repeat([]byte{'a'}, 63))
	var pages []object.Page
	for i := range object.PageEntries {
		pages = m.Add(entry(i, long+"xy"[i%2:][:1]), 1, p)
	}
	if _, err := object.ParseManifest(m.Append(nil)); len(pages) != 1 || err != nil {
		t.Fatalf("%d pages, error: %v", len(pages), err)
	}
}

func TestAnInvalidManifestIsRejected(t *testing.T) {
	for name, change := range map[string]func(*object.Manifest){
		"overlap":          func(m *object.Manifest) { m.Entries[1].Base-- },
		"empty entry":      func(m *object.Manifest) { m.Entries[1].Base = m.Entries[1].Next },
		"path as cluster":  func(m *object.Manifest) { m.Entries[1].Cluster = "../x" },
		"huge page":        func(m *object.Manifest) { m.Entries[0].Size = 1 << 30 },
		"entry after Next": func(m *object.Manifest) { m.Next-- },
	} {
		m, _ := sampleManifest()
		change(m)
		if _, err := object.ParseManifest(m.Append(nil)); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	m, _ := sampleManifest()
	for b := m.Append(nil); len(b) > 0; {
		b = b[:len(b)-1]
		if _, err := object.ParseManifest(b); err == nil {
			t.Fatalf("the first %d bytes were accepted", len(b))
		}
	}
}
