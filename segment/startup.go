package segment

import (
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// startup is what a store needs until its logs are open: what the journal says, and what serves
// the recovery of one log after the other.
type startup struct {
	*replay.Journal
	held     map[core.PartitionID][]*heldFile // what earlier starts have set aside, oldest first
	source   replay.Source                    // of the logs' frames
	excerpt  []byte                           // of one of them, for its owner
	scanners scannerPool                      // of those that are opened together

	suspectAll bool
}

// scannerPool keeps the scanners of a start, each with its window, for the logs that are
// opened next. Several are looked at together.
type scannerPool struct {
	mu    sync.Mutex
	spare []*format.Scanner
}

func (p *scannerPool) take() *format.Scanner {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.spare)
	if n == 0 {
		return &format.Scanner{}
	}
	sc := p.spare[n-1]
	p.spare = p.spare[:n-1]
	return sc
}

func (p *scannerPool) give(sc *format.Scanner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spare = append(p.spare, sc)
}
