package loop

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

func openWithJournalDir(data, journal *mem.FS) (*datadir.Dir, error) {
	return datadir.Open(data, datadir.Options{Shards: 1, JournalBytes: 3 << 20,
		JournalFileBytes: 1 << 20, Path: "/data", JournalDir: "/journal",
		OpenJournalDir: func(string) (core.FS, error) { return journal, nil }})
}

// startTokenTimer starts only the token timer of a new node. The returned function stops the timer
// and returns the node's log.
func startTokenTimer(t *testing.T, data, journal *mem.FS, shards ...*Loop) (stop func() string) {
	t.Helper()
	dir, err := openWithJournalDir(data, journal)
	if err == nil {
		err = dir.RaiseLevel(core.LevelNewest)
	}
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	n := &Node{dataDir: dir, loops: shards, finished: make(chan struct{}),
		options: Options{Disks: memDisks{data}, Log: slog.New(slog.NewTextHandler(&log, nil))}}
	n.renewing.Go(n.renewJournalToken)
	return func() string {
		close(n.finished)
		n.renewing.Wait()
		return log.String()
	}
}

func passTokenIntervals(n time.Duration) {
	time.Sleep(n * journalTokenInterval)
	synctest.Wait()
}

func afterPowerLoss(drive *mem.FS) *mem.FS {
	return drive.Crash(0, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop})
}

func TestTokenTimerMakesOldCopiesStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data, journal := mem.New(), mem.New()
		stop := startTokenTimer(t, data, journal)
		passTokenIntervals(1)
		old := afterPowerLoss(journal)
		passTokenIntervals(1)
		if log := stop(); log != "" {
			t.Errorf("the node logged %q", log)
		}
		if _, err := openWithJournalDir(afterPowerLoss(data), old); !errors.Is(err, format.ErrJournalStale) {
			t.Errorf("with an old copy of the journal: got %v, want %v", err, format.ErrJournalStale)
		}
		if _, err := openWithJournalDir(afterPowerLoss(data), afterPowerLoss(journal)); err != nil {
			t.Errorf("with the current journal: %v", err)
		}
	})
}

func TestWriteMakesOldCopiesStaleWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data, journal, busy := mem.New(), mem.New(), &Loop{}
		defer startTokenTimer(t, data, journal, busy, &Loop{})()
		for i, step := range []struct {
			written uint64
			wait    time.Duration
			want    error
		}{
			{4096, 5 * time.Second, format.ErrJournalStale},
			{4096, 4 * time.Second, nil}, // renewals are rate limited
			{0, time.Second, format.ErrJournalStale},
			{0, 30 * time.Second, nil}, // an idle node keeps its token
			{4096, time.Second, format.ErrJournalStale},
		} {
			old := afterPowerLoss(journal)
			busy.writtenBytes.Add(step.written)
			time.Sleep(step.wait)
			synctest.Wait()
			if _, err := openWithJournalDir(afterPowerLoss(data), old); !errors.Is(err, step.want) {
				t.Errorf("step %d: a copy from %v ago got %v, want %v", i, step.wait, err, step.want)
			}
		}
	})
}

func TestShardsReportTheirWrites(t *testing.T) {
	node, reactors := startNode(t, memDisks{mem.New()}, testConfig(1, 1), nil)
	before := node.writtenBytes()
	reactors[0].create("t", 1)
	for deadline := time.Now().Add(time.Minute); node.writtenBytes() == before; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the node has created a topic, but reports no write")
		}
	}
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
}

// One operation of a renewal fails, on either drive. A power loss after that renewal, or after the
// next one, must not make the node reject its own journal.
func TestFailedTokenRenewalKeepsTheDirectoriesMatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for failing := range 2 {
			for skip, hit := 0, true; hit; skip++ {
				drives := [2]*mem.FS{mem.New(), mem.New()}
				stop := startTokenTimer(t, drives[0], drives[1])
				fault := drives[failing].Inject(&mem.Fault{Skip: skip, Count: 1})
				for renewal := 1; renewal <= 2; renewal++ {
					passTokenIntervals(1)
					if renewal == 1 {
						hit = fault.Hits() > 0
					}
					if _, err := openWithJournalDir(afterPowerLoss(drives[0]), afterPowerLoss(drives[1])); err != nil {
						t.Errorf("drive %d, operation %d, renewal %d: %v", failing, skip, renewal, err)
					}
				}
				if log := stop(); skip == 0 && !strings.Contains(log, "will retry") {
					t.Errorf("drive %d: the failure was not logged: %q", failing, log)
				}
			}
		}
	})
}
