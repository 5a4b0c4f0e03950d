package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bulk"
)

// This file decides which I/O is latency-sensitive and which is bulk (ADR 74).

// smallGroupBytesMax is the size of the largest journal group that counts as latency-sensitive. A
// journal with larger groups is a bulk writer itself, and needs its segment writes to keep up.
const smallGroupBytesMax = 128 << 10

// noteBatch records whether a batch that was just appended comes from a small producer that waits
// for an fsync. The broker's own metadata doesn't count.
func (s *environment) noteBatch(l *Log, level core.Durability, bytes int) {
	if level == core.DurabilitySync && bytes < core.DirectWriteBytesMin &&
		l.id.Partition != core.MetadataPartition {
		s.smallWaiting = true
	}
}

// protectSmall limits the node's bulk I/O if small producers are waiting for a group. A journal
// directory is assumed to be on its own drive. Bulk I/O, including journal zeroing, is then never
// limited.
func (j *journal) protectSmall(g *journalGroup) {
	if !g.sync || !j.smallWaiting || j.dataDir.JournalDir() != "" {
		return
	}
	j.smallWaiting = false
	if g.used <= smallGroupBytesMax {
		j.ports.Device.Protect(j.mono)
	}
}

// submitWrites submits a chain of a log's writer. The chain skips the bulk queue if the journal or
// the memory for small batches is running out, because waiting would then stall small producers.
//
// A backlog of small batches skips the queue too, like the journal write that it replaces. If it had
// to wait for the journal's traffic, a saturated disk would write more of its data twice.
func (s *writers) submitWrites(l *Log, op *core.DiskOp) bool {
	if s.pacer.urgent || l.writesBacklog() ||
		l.dirtyBytes >= logDirtyBytesMax/2 && !l.chunks.last().direct {
		return s.ports.Disk.Submit(op)
	}
	return s.bulk.Submit(bulk.Write, op)
}

// class returns the priority of zeroing a file. The journal may soon need its first free file.
func (p *filePreparer) class() bulk.Class {
	if len(p.journal.free) == 0 {
		return bulk.Write
	}
	return bulk.Maintenance
}
