package netiotest

import (
	"sync"
	"testing"
)

func TestPooledObjectsDoNotHideRetainedMemory(t *testing.T) {
	const size = 1 << 20
	var pool sync.Pool
	for _, object := range []*[size]byte{{}, {}, {}, {}} { // the race detector drops some at random
		pool.Put(object)
	}
	var kept []byte
	if usage := Measure(func() { kept = make([]byte, size) }); usage.Retained < len(kept)/2 {
		t.Errorf("got %v, want about %d KiB retained", usage, size>>10)
	}
}
