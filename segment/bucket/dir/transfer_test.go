package dir

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Direct I/O accepts only aligned requests, and neither objects nor ranges are aligned.
func TestUnalignedObjectsAndRanges(t *testing.T) {
	s, random := Open(t.TempDir(), false), rand.NewChaCha8([32]byte{1})
	edges := []int{0, 1, core.DiskAlignment - 1, core.DiskAlignment, pieceBytes - 1, pieceBytes, pieceBytes + 512,
		2*pieceBytes + 7}
	for _, size := range edges {
		object := make([]byte, size)
		_, _ = random.Read(object)
		put := core.BucketOp{Kind: core.BucketPut, Key: "a/b", Data: [][]byte{object[:size/3], object[size/3:]}}
		if s.Do(t.Context(), &put); put.Err != nil {
			t.Fatal(put.Err)
		}
		for _, from := range edges {
			for _, length := range edges {
				got := make([]byte, length)
				get := core.BucketOp{Kind: core.BucketGet, Key: put.Key, Position: int64(from), Data: [][]byte{got}}
				s.Do(t.Context(), &get)
				want := object[min(from, size):min(from+length, size)]
				if get.Err != nil || get.Size != int64(size) || !bytes.Equal(got[:get.Bytes], want) {
					t.Fatalf("%d bytes at %d of an object of %d: got %d bytes of %d and the error %v",
						length, from, size, get.Bytes, get.Size, get.Err)
				}
			}
		}
	}
}

func TestPutsTakeTurnsOnTheBrokersDisk(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux compares file systems")
	}
	root := t.TempDir()
	s, turn := Open(root, false), make(chan bool)
	write := func(_ int64, write func(bool) error) error { return write(<-turn) }
	s.Disk = &SharedDisk{Dir: root, Write: write}
	done := make(chan error, 1)
	put := func() { done <- do(s, core.BucketPut, "a") }

	go put()
	turn <- false
	if err := <-done; err != nil {
		t.Fatalf("a put without small producers: %v", err)
	}

	go put()
	if err := do(s, core.BucketGet, "a"); err != nil || len(done) > 0 {
		t.Fatalf("a get returns %v, and %d puts have finished out of turn", err, len(done))
	}
	turn <- true
	if err := <-done; err != nil {
		t.Fatal(err)
	}

	s.Disk = &SharedDisk{Dir: "/proc", Write: write}
	if err := do(s, core.BucketPut, "a"); err != nil {
		t.Fatalf("a put on another file system: %v", err)
	}
}
