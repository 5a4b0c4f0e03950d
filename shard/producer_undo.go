package shard

import "github.com/pulsemq/pulsemq/core"

// A failed write rolls a log back to its durable point, along with the producer state. Reloading
// the state from disk would stall the partition, so the table keeps an undo record for each batch
// that is not durable yet. Sync topics have few of them, but batch and none topics can have many.
// Beyond undoMax the oldest are dropped, and a rollback past them may have to forget a producer,
// which then starts over.

// undoMax limits a partition's undo records.
const undoMax = 4096

// producerUndo is a producer's state before the batch at offset.
type producerUndo struct {
	offset  core.Offset
	id      core.ProducerID
	existed bool
	before  producerLast
}

// note saves a producer's state before the batch at offset is appended.
func (t *producerTable) note(id core.ProducerID, offset core.Offset) {
	if t.undo.Len() == undoMax {
		t.undoFloor = t.undo.Pop().offset + 1
	}
	u := producerUndo{offset: offset, id: id}
	if p := t.byID[id]; p != nil {
		u.existed, u.before = true, p.producerLast
	}
	t.undo.Push(u)
}

// durable drops the undo records of batches below offset.
func (t *producerTable) durable(offset core.Offset) {
	for t.undo.Len() > 0 && t.undo.Front().offset < offset {
		t.undo.Pop()
	}
}

// rollback forgets every batch at or after next.
func (t *producerTable) rollback(next core.Offset) {
	for t.undo.Len() > 0 && t.undo.At(t.undo.Len()-1).offset >= next {
		u := t.undo.PopBack()
		p := t.byID[u.id]
		switch {
		case p == nil: // evicted in the meantime
		case u.existed:
			p.producerLast = u.before
		default:
			t.remove(p)
		}
	}
	if t.undoFloor > next { // undo records are missing: use the remembered batches
		for p := t.oldest; p != nil; {
			following := p.next
			for p.count > 0 && p.batches[p.count-1].offset >= next {
				p.count--
			}
			if p.count == 0 {
				t.remove(p)
			}
			p = following
		}
	}
	t.undoFloor = 0
}

func (t *producerTable) remove(p *producer) {
	t.unlink(p)
	delete(t.byID, p.id)
}
