package native

import (
	"testing"

	"pgregory.net/rapid"
)

// Compare the table with a Go map, using IDs that collide.
func TestPendingsModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table pendingTable
		model := make(map[uint64]uint32)
		id := rapid.OneOf(rapid.Uint64Range(0, 20), rapid.Uint64())
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				entry := pending{id: id.Draw(t, "id"), bytes: rapid.Uint32().Draw(t, "bytes")}
				if _, ok := model[entry.id]; ok {
					return
				}
				table.add(entry.id).bytes = entry.bytes
				model[entry.id] = entry.bytes
			},
			"remove": func(t *rapid.T) {
				id := id.Draw(t, "id")
				var got pending
				ok := table.remove(id, &got)
				if want, there := model[id]; ok != there || got.bytes != want {
					t.Fatalf("remove(%d) = %v %v, want %d %v", id, got, ok, want, there)
				}
				delete(model, id)
			},
			"": func(t *rapid.T) {
				if table.count != len(model) {
					t.Fatalf("count %d, want %d", table.count, len(model))
				}
				for id, bytes := range model {
					if got := table.find(id); got == nil || got.bytes != bytes {
						t.Fatalf("find(%d) = %v, want %d bytes", id, got, bytes)
					}
				}
			},
		})
	})
}

func TestPendingsAllocatesNothing(t *testing.T) {
	var table pendingTable
	next := uint64(0)
	for range 16 {
		table.add(next)
		next++
	}
	if n := testing.AllocsPerRun(1000, func() {
		table.remove(next-16, &pending{})
		table.add(next)
		next++
	}); n != 0 {
		t.Errorf("%v allocations per request", n)
	}
}

// An idle session frees the memory that a burst needed.
func TestIdleSessionReleasesMemory(t *testing.T) {
	b := newBench(t, benchOptions{})
	s, _ := b.connect()
	for id := range uint64(1000) {
		s.inFlight.add(id)
	}
	for id := range uint64(1000) {
		s.inFlight.remove(id, &pending{})
	}
	b.reactor.Tick()
	if len(s.inFlight.slots) < 1000 {
		t.Fatal("a busy session gave its memory up")
	}
	b.trimTwice()
	if n := len(s.inFlight.slots); n > pendingSlotsMin {
		t.Fatalf("%d places for requests are kept", n)
	}
	if s.inFlight.add(5); s.inFlight.find(5) == nil {
		t.Fatal("a request is not found")
	}
}
