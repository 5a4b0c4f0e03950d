package schedule

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/cron"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// engine does the scheduling work of a leader. None of its state needs to outlive it.
type engine struct {
	*writer
	timer     port.Timer
	intake    intake
	flusher   flusher
	merger    merger
	recurring recurring
	releaser  releaser
	outbox    outbox
	lister    lister
	importer  importer
	blocks    blockAccount
	trimAt    int64 // monotonic
}

func newEngine(shared *Shard, p *port.Partition, table *state.Table) *engine {
	w, now := newWriter(shared, p, table), p.Shard.Now
	e := &engine{writer: w, blocks: blockAccount{writer: w}, importer: importer{writer: w}}
	runs := cursors{writer: w, after: state.Start}
	e.intake = intake{writer: w, memtable: memtable{shared: shared}, reader: reader{writer: w},
		next: table.Sorted.Floor(), startEnd: p.Replica.LogEndOffset()}
	e.flusher = flusher{writer: w, in: &e.intake, lastAt: now}
	e.merger = merger{writer: w, flusher: &e.flusher, lastAt: now, cancelsSince: now}
	e.recurring = recurring{writer: w, expressions: map[*state.Recurring]*cron.Expression{}}
	e.releaser = releaser{cursors: runs, in: &e.intake, recurring: &e.recurring, lister: &e.lister,
		stage: stage{writer: w, outbox: &e.outbox}, next: state.End.Due}
	e.outbox = outbox{writer: w, busy: map[route]*delivery{}, yielded: map[route]int64{}}
	e.lister = lister{writer: w, in: &e.intake, flusher: &e.flusher, stage: &e.releaser.stage}
	w.step = e.run
	w.wake()
	return e
}

// run lets each part do a bounded piece of its work.
func (e *engine) run() {
	e.wakeAt = e.Shard.Now + recheckInterval
	defer func() { e.Shard.Wheel.Arm(&e.timer, &e.task, e.wakeAt) }()
	defer e.dropLargeBuffers()
	target := e.target()
	if target == nil {
		e.wakeIn(retryWait)
		return
	}
	e.importer.run(target)
	e.outbox.run(target)
	written := e.write()
	if written && e.flusher.into == 0 {
		e.intake.run()
	}
	if !e.intake.recovered() {
		return
	}
	if written && !e.flusher.filling {
		e.outbox.spill(target)
		e.releaser.run(target)
		written = e.write()
	}
	if written && (e.flusher.filling || e.mayAddBlock()) {
		if e.flusher.run(); e.flusher.filling {
			return
		}
		if written = e.write(); written && !e.Replica.LacksRoom() {
			e.merger.run()
			written = e.write()
		}
	}
	e.lister.run(!written)
	e.fitBlocks()
	e.trim()
}

func (e *engine) fitBlocks() {
	clear(e.blocks.sets)
	sets := append(e.blocks.sets[:0], &e.releaser.cursors)
	for m := e.merger.current; m != nil; m = m.outer {
		sets = append(sets, &m.cursors)
	}
	if e.lister.pages.Len() > 0 {
		sets = append(sets, &(*e.lister.pages.Front()).runs)
	}
	e.blocks.sets = sets
	e.blocks.fit()
}

// trim advances the log start past data that is no longer needed. The trim is ordered in the log
// after the ops that made the data obsolete.
func (e *engine) trim() {
	if e.Shard.Now >= e.trimAt {
		e.trimAt = e.Shard.Now + recheckInterval
		_, _ = e.Replica.MoveLogStart(e.table.Needed()) // on failure, the next trim retries
		e.dropBuffers()
	}
}

// dropBuffers frees scratch buffers, so that an idle topic holds only memory that is accounted for.
func (e *engine) dropBuffers() {
	e.builder, e.content, e.intake.body = proto.BatchBuilder{}, content{}, nil
	if e.intake.reader.next <= e.intake.next {
		e.intake.reader.release()
	}
	if e.flusher.block.Count == 0 {
		e.flusher.block = blockBuilder{}
	}
}

// dropLargeBuffers frees the scratch copies of a large message after each step, so that topics don't each keep
// theirs.
func (e *engine) dropLargeBuffers() {
	if e.largeCopies() > 0 {
		e.dropBuffers()
		e.Shard.TrackMemory()
	}
}

// largeCopies returns the memory of the buffers that a large message has passed through, or waits in.
func (e *engine) largeCopies() (bytes int) {
	count := func(sizes ...int) {
		for _, size := range sizes {
			if size > largeBufferBytes {
				bytes += size
			}
		}
	}
	count(e.builder.Bytes(), cap(e.intake.body), cap(e.intake.reader.batches), cap(e.flusher.block.bytes))
	for m := e.merger.current; m != nil; m = m.outer {
		count(cap(m.block.bytes))
	}
	for _, r := range e.change.records {
		count(cap(r.value))
	}
	return bytes
}

// end stops all work and fails the pending requests.
func (e *engine) end(err *proto.Error) {
	e.ended = true
	e.Shard.Wheel.Disarm(&e.timer)
	e.intake.memtable.clear()
	e.blocks.end()
	e.outbox.end()
	e.lister.end(err)
	if e.change.request != nil {
		e.change.request.respond(err)
	}
}
