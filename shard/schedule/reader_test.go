package schedule_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func TestReadingABlockReadsLittleBeyondIt(t *testing.T) {
	const messages, size = 96, 16 << 10 // each fills a block
	n := newNode(t, 32*size, 1)
	for range messages {
		n.schedule(record("", strings.Repeat("x", size), after(time.Hour)))
		n.RunUntilIdle()
	}
	n.crash(1, 0)
	read := func() uint64 { return n.Owner(n.id).Store.Stats().ReadBytes }
	before := read()
	if listed := len(n.listed()); listed != messages {
		t.Fatalf("%d messages are listed, want %d", listed, messages)
	}
	if each := (read() - before) / messages; each < size || each > 2*core.IndexIntervalBytes {
		t.Errorf("%d bytes were read for each block of %d, want at most two index intervals", each, size)
	}
}
