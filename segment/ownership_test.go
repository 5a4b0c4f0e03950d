package segment

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// If the other journal kept its records, it could win at a later startup, with an outdated promise.
func TestStartupReleasesTheLoserOfAnInterruptedMove(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		n.moveUpTo(1, "claim")
		if got := n.journals(); len(got) != 2 {
			t.Fatalf("the journals of the shards %v have the partition, want both", got)
		}
		c := n.powerCut()
		corrupt := c.corruptLastGroup(1 - c.at)
		c.promise()
		c.powerCut()
		c.restartOn(corrupt(c.fs.Crash(1, dropAll)))
	})
}

// An idle journal's last write looks like an unfinished one if it is corrupt.
func TestACorruptReleaseDoesNotBringBackAnOldPromise(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		var corruptions []func(*mem.FS) *mem.FS
		n.moveTo(1, func(step string) {
			if step == "release" {
				corruptions = append(corruptions, n.corruptLastGroup(0))
			}
		})
		n.promise()
		n.idle()
		for _, corrupt := range append(corruptions, n.corruptLastGroup(0)) {
			if c := n.restartOn(corrupt(n.fs.Crash(1, dropAll))); c.at != 1 {
				t.Errorf("the log is back on shard %d", c.at)
			}
		}
	})
}

func TestTheNewerJournalWinsIfBothCopiesOfAReleaseAreLost(t *testing.T) {
	for name, change := range map[string]func(*movingNode){
		"a promise": (*movingNode).promise,
		"a write":   func(n *movingNode) { n.write(1, 100) },
		"a drop": func(n *movingNode) {
			n.owner().store.DropLog(n.owner().log, nil)
			n.want = movedLog{}
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newMovingNode(t, true)
			n.moveTo(1, nil)
			first := n.corruptLastGroup(0)
			n.shards[0].settle()
			second := n.corruptLastGroup(0)
			change(n)
			n.owner().settle()
			n.fs = second(first(n.fs.Crash(1, dropAll)))
			if got := n.journals(); len(got) != 2 {
				t.Fatalf("the journals of the shards %v have the partition, want both", got)
			}
			if c := n.restartOn(n.fs); c.at != 1 {
				t.Errorf("the log is back on shard %d", c.at)
			}
		})
	}
}

// moveAndFindClaim moves the log to shard 1, and returns a function that destroys the claim.
func (n *movingNode) moveAndFindClaim() (corrupt func(*mem.FS) *mem.FS) {
	n.moveTo(1, func(step string) {
		if step == "claim" {
			corrupt = n.corruptLastGroup(1)
		}
	})
	return corrupt
}

// checkCorruptJournal requires that the log is on shard 1, which knows that its journal is corrupt.
func (n *movingNode) checkCorruptJournal() {
	n.t.Helper()
	r := n.owner()
	if n.at != 1 || r.store.stats.JournalCorruptions == 0 {
		n.t.Fatalf("the log is on shard %d, whose journal has %d corruptions; want the corrupt journal of shard 1", n.at,
			r.store.stats.JournalCorruptions)
	}
	if n.replicated && !r.log.replica.suspect {
		n.t.Errorf("the log is trusted with the promise %+v, but it has promised %+v", r.log.Promise(), n.want.promise)
	}
	n.reader().check(n.want.start)
}

func TestTheCorruptClaimOfAnIdleLogIsNoticed(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		corrupt := n.moveAndFindClaim()
		n.idle()
		c := n.on(corrupt(n.fs.Crash(1, dropAll)))
		c.must(c.boot())
		c.checkCorruptJournal()
	})
}

func TestALogWithoutRecordsGoesToTheCorruptJournal(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		corrupt := n.moveAndFindClaim()
		r := n.owner()
		r.filler.append(1, 100) // records that the claim was durable
		r.settle()
		n.fs = corrupt(n.fs.Crash(1, dropAll))
		if got := n.journals(); len(got) > 0 {
			t.Fatalf("the journals of the shards %v have the partition, want none", got)
		}
		c := n.on(n.fs)
		c.must(c.boot())
		c.checkCorruptJournal()
	})
}

func TestTheOldJournalKeepsALogWhoseClaimIsCorruptBeforeTheRelease(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		n.moveUpTo(1, "claim")
		corrupt, r := n.corruptLastGroup(1), n.shards[1]
		r.filler.append(1, 100)
		r.settle()
		if c := n.restartOn(corrupt(n.fs.Crash(1, dropAll))); c.at != 0 {
			t.Errorf("the log is on shard %d, want the intact journal of shard 0", c.at)
		}
	})
}

// The file in held/ is all that is left of the log's journal data, so another shard than its writer may read it.
func TestAMovedLogThatFailsToOpenLosesNothing(t *testing.T) {
	for name, recycled := range map[string]bool{"with its journal": false, "after recycling": true} {
		t.Run(name, func(t *testing.T) {
			forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
				n.moveTo(1, nil)
				n.write(2, 100)
				n.promise()
				c := n.on(n.fs.Crash(1, dropAll))
				c.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: fixtureIdentity(movingID).dir() + "/*.log", Count: -1})
				if err := c.boot(); err == nil || len(c.owner().quarantinedFiles()) != 1 {
					t.Fatalf("opening returns %v and leaves the files %v, want an error and one file", err, c.owner().quarantinedFiles())
				}
				if recycled {
					if c.recycle(); len(c.journals()) > 0 {
						t.Fatalf("the journals of the shards %v still have the partition", c.journals())
					}
				}
				c = c.on(c.fs.Crash(1, dropAll))
				c.must(c.boot())
				c.checkLog()
				if files := c.owner().quarantinedFiles(); len(files) > 0 {
					t.Errorf("%v are left, want them removed", files)
				}
				c = c.on(c.fs.Crash(1, dropAll)) // a single broker's log has no records until its next write
				c.must(c.boot())
				c.checkLog()
				c.write(1, 100)
				c.check()
				c.moveTo(1-c.at, nil)
				if got := c.powerCut().journals(); !slices.Equal(got, []int{c.at}) {
					t.Errorf("the journals of the shards %v have the partition after the next move, want %d", got, c.at)
				}
			})
		})
	}
}
