package object_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

var writeVectors = flag.Bool("write-vectors", false, "write golden vectors that do not exist yet")

// sampleObject has two blocks.
func sampleObject(t testing.TB) (object.Entry, []byte) {
	return build(t, object.Builder{Base: 5, BlockBytes: 300},
		slices.Concat(frame(5, batch(t, 5, 3, -1)), frame(6, batch(t, 6, 3, -1)), frame(7, batch(t, 7, 3, 9))), nil)
}

// sampleManifest has a page with the objects of two clusters, and one more object.
func sampleManifest() (*object.Manifest, object.Page) {
	m, p := &object.Manifest{Offloads: true}, paging(2)
	m.Add(entry(1, "old"), 4, p)
	pages := m.Add(entry(2, cluster), 8, p)
	m.Add(entry(3, cluster), 12, p)
	return m, pages[0]
}

// samplePointState has one other section, and a manifest that is fenced and verified.
func samplePointState() []byte {
	m, _ := sampleManifest()
	m.Fenced, m.Verified = true, 17
	return object.AppendPointManifest([]byte{0, 1, 2, 0, 0, 0, 3, 'a', 'b', 'c'}, m)
}

// sampleFullManifest has every optional field.
func sampleFullManifest() *object.Manifest {
	m, _ := sampleManifest()
	m.Verified, m.MissingNext, m.AwaitedIndex, m.AwaitedSince = 17, 2, 13, 1_700_000_000e9
	m.Gaps = []format.OffsetRange{{First: 3, Next: 4}, {First: 6, Next: 8}}
	return m
}

// sampleCutManifest has a page that ends within its first object.
func sampleCutManifest() *object.Manifest {
	m, _ := sampleManifest()
	m.Entries[0].Cut(m.Entries[0].Base + 1)
	return m
}

func TestACutPageKeepsItsKeyAndCutsItsEntries(t *testing.T) {
	_, page := sampleManifest()
	m, err := object.ParseManifest(sampleCutManifest().Append(nil))
	if err != nil || !reflect.DeepEqual(m, sampleCutManifest()) || m.Entries[0].Key(partition) != page.Entry.Key(partition) {
		t.Fatalf("got %+v, %v", m, err)
	}
	entries, err := object.ParsePage(page.Data, partition, &m.Entries[0])
	if first := entry(1, "old"); err != nil || len(entries) != 1 || entries[0].Next != first.Base+1 ||
		entries[0].StoredName() != first.Name {
		t.Fatalf("got %+v, %v", entries, err)
	}
}

func TestManifestKeepsItsOptionalFields(t *testing.T) {
	want := sampleFullManifest()
	b := want.Clone().Append(nil)
	if got, err := object.ParseManifest(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v became %+v, %v", want, got, err)
	}
	for n := range len(b) {
		if _, err := object.ParseManifest(b[:n]); !errors.Is(err, object.ErrCorrupt) {
			t.Errorf("the first %d bytes give the error %v", n, err)
		}
	}
}

func TestPointManifestNeedsTheWholeSection(t *testing.T) {
	state := samplePointState()
	if m, err := object.PointManifest(state); err != nil || !m.Offloads || !m.Fenced || m.Verified != 17 ||
		len(m.Entries) != 2 {
		t.Fatalf("got %+v, %v", m, err)
	}
	for n := range len(state) {
		if _, err := object.PointManifest(state[:n]); !errors.Is(err, object.ErrCorrupt) {
			t.Errorf("the first %d bytes give the error %v", n, err)
		}
	}
}

func TestGoldenVectors(t *testing.T) {
	_, data := sampleObject(t)
	m, page := sampleManifest()
	for name, b := range map[string][]byte{"object": data, "page": page.Data, "manifest": m.Append(nil),
		"point_state": samplePointState(), "manifest_full": sampleFullManifest().Append(nil),
		"manifest_cut": sampleCutManifest().Append(nil)} {
		var text strings.Builder
		fmt.Fprintf(&text, "size %d\n", len(b))
		for at := 0; at < len(b); at += 32 {
			if row := b[at:min(at+32, len(b))]; !format.AllZero(row) {
				fmt.Fprintf(&text, "%d: %x\n", at, row)
			}
		}
		path := filepath.Join("testdata", name+".hex")
		want, err := os.ReadFile(path)
		if os.IsNotExist(err) && *writeVectors {
			want = []byte(text.String())
			err = os.WriteFile(path, want, 0o644)
		}
		if err != nil || text.String() != string(want) {
			t.Errorf("the encoding differs from %s (error: %v):\n%s", path, err, &text)
		}
	}
}

// seal repairs the checksum at the end of b, so that fuzzing gets past it.
func seal(b []byte) []byte {
	if end := len(b) - 4; end >= 0 {
		binary.BigEndian.PutUint32(b[end:], proto.CRC(b[:end]))
	}
	return b
}

func FuzzObject(f *testing.F) {
	e, data := sampleObject(f)
	f.Add(data[:200], data[object.HeaderBytes:])
	f.Fuzz(func(t *testing.T, head, frames []byte) {
		header := make([]byte, object.HeaderBytes)
		copy(header, head)
		h, err := object.ParseHeader(seal(header), partition, &e)
		if err != nil {
			return
		}
		data := append(append(header, frames...), make([]byte, e.Size)...)
		for i, b := range h.Blocks {
			if h.Find(b.Base) != i {
				t.Fatalf("block %d cannot be found in %+v", i, h)
			}
			_ = b.Verify(data[b.Position:b.End], partition)
		}
	})
}

func FuzzPage(f *testing.F) {
	_, page := sampleManifest()
	f.Add(page.Data)
	f.Fuzz(func(t *testing.T, b []byte) {
		entries, err := object.ParsePage(seal(bytes.Clone(b)), partition, &page.Entry)
		if err == nil && (entries.Find(page.Entry.Base) == nil || entries[0].IsPage()) {
			t.Fatalf("accepted %+v", entries)
		}
	})
}

func FuzzPointManifest(f *testing.F) {
	f.Add(samplePointState())
	f.Fuzz(func(t *testing.T, state []byte) {
		m, err := object.PointManifest(state)
		if err != nil {
			return
		}
		again, err := object.PointManifest(object.AppendPointManifest([]byte{0, 1}, m))
		if err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v became %+v, %v", m, again, err)
		}
	})
}

func FuzzManifest(f *testing.F) {
	m, _ := sampleManifest()
	f.Add(m.Append(nil))
	f.Add(sampleFullManifest().Append(nil))
	f.Add(sampleCutManifest().Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := object.ParseManifest(b)
		if err != nil {
			return
		}
		if again, err := object.ParseManifest(m.Append(nil)); err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v became %+v, %v", m, again, err)
		}
	})
}
