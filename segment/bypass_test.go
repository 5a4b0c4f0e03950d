package segment

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/segment/background"
)

// unscheduled lists the functions that may reach the disk without the scheduler, by reason.
var unscheduled = map[string]string{
	"they set up the scheduler's views":  `newWorkerFS environment.awaitedFS`,
	"the scheduler protects the journal": `journal.submit journal.syncStandalone`,
	"it measures the disk itself":        `readProbe.submit`,
	"it is the disk below the scheduler": `watchedDisk.Submit`,
	"they transfer no data": `fileCache.acquire fileCache.close journal.resubmit spaceJob.Run
		Store.DiskSpace Store.Exists`,
	"they write one small file, rarely": `clockMonitor.save scrubber.saveCorruption scrubber.save`,
	"they open the store": `OpenStore clockMonitor.start scrubber.resume
		scrubber.loadCorruption journal.dropSurplus journal.ensureFreeFile journal.startFile journal.syncLive journal.writeGroupNow
		Store.listDiscards Store.listQuarantined Store.listSuspectMarkers Store.removeCopies`,
	"they recover a log": `recovery.checkLostState recovery.checkWritable recovery.copiedHeader recovery.listFiles
		recovery.discardIfRequested recovery.loadState recovery.finishDirChange recovery.hasTrailingGarbage
		recovery.listSegments recovery.readHeader recovery.removeBlank recovery.removeLostStates recovery.removePastEnd recovery.rewrite
		recovery.scanSegment recovery.syncAccepted recovery.syncHeader recovery.truncate
		Store.OpenLogWithoutFiles Store.awaitSectors Store.createSegmentFileNow Store.createSegmentNow Store.flushNow Store.syncFile
		Store.truncateNow Store.Quarantine Store.encodeQuarantined Store.quarantineReplica Store.readQuarantined
		Store.releaseQuarantined Store.saveHeld Store.writeQuarantined
		Store.findInterruptedReplacement Store.newScratchStore Store.recoverAlone Store.removeCopy Store.finishDrop`,
}

var (
	rawAccess = regexp.MustCompile(`\.(FS|Disk)$|dataDir\.[A-Z]\w*$`)
	// noAccess matches types, and the parts of a data directory that are in memory.
	noAccess = regexp.MustCompile(`^core\.|dataDir\.(ClockAhead|DirectoryID|JournalDir|JournalFiles|Layout|Salt|Shards)$`)
)

func TestNothingBypassesTheSchedulerWithoutAReason(t *testing.T) {
	found := functionsWithRawAccess(t)
	for _, names := range unscheduled {
		for _, name := range strings.Fields(names) {
			if found[name] == "" {
				t.Errorf("%s no longer bypasses the scheduler; remove it from the list", name)
			}
			delete(found, name)
		}
	}
	for name, access := range found {
		t.Errorf("%s uses %s; use the store's queue, workerFS or awaitedFS, or list the function with its reason", name, access)
	}
}

// functionsWithRawAccess returns one unscheduled access of each function that has any.
func functionsWithRawAccess(t *testing.T) map[string]string {
	found := map[string]string{}
	paths, _ := filepath.Glob("*.go")
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		name := path
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.FuncDecl:
				if name = node.Name.Name; node.Recv != nil {
					name = strings.TrimPrefix(types.ExprString(node.Recv.List[0].Type), "*") + "." + name
				}
			case *ast.SelectorExpr:
				text := types.ExprString(node)
				ofCopy := strings.HasPrefix(path, "copy") && strings.HasPrefix(text, "c.dataDir.") // it uses workerFS
				if rawAccess.MatchString(text) && !ofCopy && !noAccess.MatchString(text) {
					found[name] = text
				}
			}
		}
	}
	return found
}

func TestIndexRebuildsUseTheScheduler(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	for range 3 {
		o.append(1, 300<<10)
		r.settle()
	}
	g := o.log.active()
	r.store.indexes.drop(g)
	r.store.indexes.await(g, noopIndexWaiter{})
	began := r.clock.mono
	r.settle()
	if work := r.store.ports.Scheduler.Active(began); r.store.stats.IndexesRebuilt != 1 || work&(1<<background.Read) == 0 {
		t.Errorf("the scheduler saw %v for %d rebuilds, want cold reads for one", work.Names(), r.store.stats.IndexesRebuilt)
	}
}
