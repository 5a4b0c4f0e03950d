package segment

import (
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// startup holds the state that a store needs until its logs are open: the replayed journal, and
// resources shared by the logs' recoveries.
type startup struct {
	*replay.Journal
	quarantined map[core.PartitionID][]*quarantinedFile // set aside by earlier startups, oldest first
	source      replay.Source                           // reads the logs' frames
	excerpt     []byte                                  // reusable buffer for a frame's excerpt
	scanners    scannerPool                             // for logs that are opened concurrently

	suspectAll bool
	keepsHeld  bool                      // opening a log leaves its files in held/, for Adopt to remove
	marked     map[core.PartitionID]bool // replicas that have a suspect marker
	discards   map[core.PartitionID]bool // replicas that an operator wants to discard
}

// scannerPool reuses scanners and their buffers during startup. It is safe for concurrent use.
type scannerPool struct {
	mu    sync.Mutex
	spare freeList[format.Scanner]
}

func (p *scannerPool) get() *format.Scanner {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.spare.get()
}

func (p *scannerPool) put(sc *format.Scanner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spare = append(p.spare, sc)
}
