package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestATrimFreesAFollowerThatCannotFlushItsJournal(t *testing.T) {
	leader, r := newReplica(t, nil), newReplica(t, smallSegments)
	leader.lead(1)
	r.promise(1)
	replicate := func(records int) {
		leader.write(records, 20<<10)
		r.catchUp(leader)
		leader.commitAll()
		r.commitAll()
	}
	replicate(10)
	r.restart()
	total, free, _ := r.fs.Space()
	r.fs.SetCapacity(total - free + 60<<10)
	for range 6 {
		replicate(1)
	}
	r.store.AdvanceFollowerStart(r.log, r.log.end)
	for range 10 {
		r.tick(1e9)
	}
	if _, free, _ = r.fs.Space(); free < 200<<10 {
		t.Fatalf("only %d bytes are free", free)
	}
	r.fs.SetCapacity(total)
	r.powerCut()
	if replicate(1); r.sum != leader.sum || r.log.start != 16 || r.log.end != 17 {
		t.Errorf("the log has offsets [%d, %d) and state %d, want [16, 17) and %d", r.log.start, r.log.end, r.sum, leader.sum)
	}
	r.verify()
}

func TestATrimFreesAFollowerThatHasNoRoomForItsNextEntry(t *testing.T) {
	leader := newReplica(t, nil)
	r := newReplica(t, func(o *storeFixtureOptions) { o.log.SegmentBytes = 1 << 20 })
	r.store.options.FreeBytesLow, r.store.options.FreeBytesHigh = 1<<20, 2<<20
	leader.lead(1)
	r.promise(1)
	leader.write(3, 60<<10)
	r.catchUp(leader)
	r.commitAll()
	r.store.logs.requestFlush(r.log, r.log.index)
	r.until("the flush", func() bool { return r.log.sealed.Index == r.log.index })
	r.until("the release of the extent", r.store.preallocator.releaseAll)
	total, free, _ := r.fs.Space()
	r.fs.SetCapacity(total - free + 50<<10)
	r.tick(spaceCheckNanos)

	leader.write(1, 60<<10)
	entries, err := leader.readFrames(leader.log.index, 100<<10)
	if err != nil {
		t.Fatal(err)
	}
	offer := func() error {
		for range 3 {
			r.tick(spaceCheckFullNanos)
		}
		r.log.AllowBacklog(entries[0].Index)
		return r.store.AppendReplicated(r.log, &entries[0].FrameHeader, entries[0].payload)
	}
	r.store.AdvanceFollowerStart(r.log, r.log.end)
	if err := offer(); !errors.Is(err, core.ErrDiskFull) {
		t.Fatalf("an entry that is larger than the free space returned %v, want a full disk", err)
	}
	if err := offer(); err != nil {
		t.Fatalf("the follower has made no room for the rejected entry: %v", err)
	}
	r.settle()
	r.powerCut()
	leader.commitAll()
	if r.commitAll(); r.sum != leader.sum || r.log.start != 3 || r.log.end != 4 {
		t.Errorf("the log has offsets [%d, %d) and state %d, want [3, 4) and %d", r.log.start, r.log.end, r.sum, leader.sum)
	}
}
