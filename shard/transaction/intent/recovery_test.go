package intent_test

import (
	"bytes"
	"errors"
	"path"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// corruptFiles removes the state files, and corrupts every stored copy of lost unless it is nil.
func (f *fixture) corruptFiles(dir string, lost []byte) {
	must := func(err error) {
		if err != nil {
			f.t.Fatal(err)
		}
	}
	fs := f.Disks[0].Dir.FS
	entries, err := fs.List(dir)
	must(err)
	for _, e := range entries {
		switch name := path.Join(dir, e.Name); {
		case e.IsDir:
			f.corruptFiles(name, lost)
		case path.Ext(name) == format.StateExtension:
			must(fs.Remove(name))
			must(fs.SyncDir(dir))
		case lost != nil && e.Size > 0:
			file, err := fs.Open(name)
			must(err)
			data := make([]byte, e.Size)
			_, err = file.ReadAt(data, 0)
			must(err)
			if bytes.Contains(data, lost) {
				_, err = file.WriteAt(bytes.ReplaceAll(data, lost, make([]byte, len(lost))), 0)
				must(err)
				must(file.Sync())
			}
			must(file.Close())
		}
	}
}

func TestARunThatLostItsFirstBatchStaysCommitted(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	batch := f.Batch(shardtest.BatchSpec{Records: 2, Value: 20, Producer: int64(p.ID)})
	lost := bytes.Clone(batch[17:])
	f.expect(f.send(f.requestFor(p, batch)), proto.CodeNone)
	f.produce(p, 2)
	f.end(p, true)
	f.stopWithStateFile()
	f.corruptFiles(".", lost)
	f.restart(false)
	if len(f.partition().Log.CorruptRanges()) == 0 {
		t.Fatal("the batch is not lost")
	}
	f.expectStable(4)
	f.expectAborted(p, 2, false)
}

func TestALostAbortMarkerIsNotReplayedAsACommit(t *testing.T) {
	f := setUp(t)
	p, later := f.producer(1), f.producer(2)
	f.produce(p, 0)
	f.end(p, false)
	f.produce(later, 0)
	f.end(later, true)
	f.stopWithStateFile()
	f.corruptFiles(".", format.AbortedRange{Producer: p.ID, Next: 2}.Append(nil))
	f.restart(false)
	f.expectStable(0)
}

func TestACompactedLogWithoutStateFilesKeepsItsCommits(t *testing.T) {
	f := setUp(t, "cleanup.policy", "compact", "segment.bytes", "1MiB", "max.message.bytes", "512KiB")
	const transactions = 12
	for i := range int64(transactions) {
		p := f.producer(i)
		f.expect(f.send(f.requestFor(p, f.Batch(shardtest.BatchSpec{Records: 3, Value: 100 << 10,
			Producer: int64(p.ID), Timestamp: shardtest.Start.UnixMilli()}))), proto.CodeNone)
		f.end(p, true)
		f.pass(10 * time.Minute)
	}
	if f.ReadAll(f.id)[0].Offset == 0 {
		t.Fatal("the log is not compacted")
	}
	f.Stop()
	f.loseCompactedState()
	f.restart(false)
	f.expectStable(core.Offset(3 * transactions))
}

// loseCompactedState removes the state files, and accepts that loss for the compacted partition.
func (f *fixture) loseCompactedState() {
	f.corruptFiles(".", nil)
	fs, dir := f.Disks[0].Dir.FS, format.PartitionDir(f.topic.ID, 0)
	err := format.WriteFile(fs, path.Join(dir, segment.LostStateName), nil, true)
	if err := errors.Join(err, fs.SyncDir(dir)); err != nil {
		f.t.Fatal(err)
	}
}
