package segment

import (
	"bytes"
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

func TestACopyKeepsTheFirstRecordsThatItsSourceHasLost(t *testing.T) {
	leader, r := coldReplicas(t)
	want, first := r.records(), leader.log.segments[0]
	leader.stop()
	if err := errors.Join(leader.fs.Remove(first.path), format.SyncDirs(leader.fs, leader.log.id.dir())); err != nil {
		t.Fatal(err)
	}
	leader.powerCut()
	leader.commitAll()
	if r.mustCopy(leader); !bytes.Equal(r.records(), want) {
		t.Error("the follower has lost records")
	}
}

func TestACopyThatLacksRecordsReplacesNoLog(t *testing.T) {
	leader, r := coldReplicas(t)
	want := r.records()
	c, err := r.store.BeginCopy(r.log)
	for from, installed := leader.log.segments[1].header.BaseIndex, false; !installed && err == nil; from = c.Next() {
		p, readErr := leader.readPiece(from, 150<<10)
		if readErr != nil {
			t.Fatal(readErr)
		}
		if c.Next() == 0 { // a faulty source claims that its log begins here
			p.First = transfer.Point{Index: from, Offset: leader.log.segments[1].header.BaseOffset}
		}
		reported := false
		c.Write(p, func(done bool, e error) { reported, installed, err = true, done, e })
		r.until("the write", func() bool { return reported })
	}
	if !errors.Is(err, errCopyIncomplete) || !bytes.Equal(r.records(), want) {
		t.Fatalf("got %v, want the copy to be rejected and the log to be unchanged", err)
	}
	r.mustCopy(leader)
}
