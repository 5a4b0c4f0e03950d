/** A consumer's prefetched records: "Polling and buffering" in docs/protocol/behaviour.md. */

import type { PartitionError } from '../errors.js';
import { Fifo } from '../fifo.js';
import { Batch } from '../records/batch.js';
import type { ConsumerRecord } from '../records/record.js';
import { Condition } from '../waiting.js';
import type { Budget } from './budget.js';
import { at, type Chunk, type Partition } from './partition.js';

/** Roughly the memory of the objects that hold one chunk. */
const chunkOverhead = 512;
/** Small pushes share a chunk of up to this size, because their objects would outweigh them. */
const sharedBytesMax = 32 << 10;

const costOf = (chunk: Chunk): number =>
  chunk.error ? 0 : chunk.data.buffer.byteLength + chunkOverhead;

/** Returns the data in memory that keeps little else alive, with space for more if it is small. */
function store(data: Uint8Array, bufferedBytes: number): Buffer {
  const spare = data.length < sharedBytesMax / 16 ? Math.min(bufferedBytes, sharedBytesMax) : 0;
  const unrelated = data.buffer.byteLength - data.length;
  if (!spare && unrelated <= (data.length + chunkOverhead) / 4)
    return Buffer.from(data.buffer, data.byteOffset, data.length);
  const copy = Buffer.allocUnsafeSlow(data.length + spare);
  copy.set(data);
  return copy;
}

/** A partition's first batch, with the records that have not been returned, in reverse order. */
interface OpenBatch {
  p: Partition;
  batch: Batch;
  records: ConsumerRecord[];
}

/** Receives consecutive records that are being taken, before the position moves past them. */
export type OnTake = (p: Partition, base: bigint, next: bigint, epoch: number) => void;

/** Keeps batches as they arrived, and decodes one at a time. Partitions take turns. */
export class Inbox {
  readonly arrived = new Condition();
  /** The paused or busy partitions that have chunks and have missed their turn. */
  readonly parked = new Set<Partition>();
  private readonly turns = new Fifo<Partition>();
  private opened: OpenBatch | undefined;

  /** `onGap` is called when a partition's position has moved past a gap. */
  constructor(
    private readonly budget: Budget,
    private readonly turnBytes: number,
    private readonly onGap: (p: Partition) => void,
    private readonly onTake?: OnTake,
  ) {}

  add(p: Partition, data: Uint8Array, returnCredit?: Chunk['returnCredit']): void {
    const { last } = p.chunks;
    if (last && last.returnCredit === returnCredit && last.end + data.length <= last.data.length) {
      last.data.set(data, last.end);
      last.end += data.length;
    } else {
      this.push(p, {
        data: store(data, p.bufferedBytes),
        start: 0,
        end: data.length,
        returnCredit,
      });
    }
    p.bufferedBytes += data.length;
    this.skipGaps(p);
  }

  addError(p: Partition, error: PartitionError): void {
    this.push(p, { data: Buffer.of(), start: 0, end: 0, error });
  }

  private push(p: Partition, chunk: Chunk): void {
    p.chunks.push(chunk);
    this.budget.use(costOf(chunk));
    this.schedule(p);
  }

  /** Makes a partition wait for its turn, if it has chunks. */
  schedule(p: Partition): void {
    this.parked.delete(p);
    if (p.chunks.first) p.turn ??= this.turns.push(p);
    this.arrived.notify();
  }

  /** Lets the other waiting partitions go first. */
  yieldTurn(p: Partition): void {
    this.endTurn(p);
    this.schedule(p);
  }

  private endTurn(p: Partition): void {
    this.turns.remove(p.turn);
    p.turn = undefined;
    p.turnBytes = 0;
  }

  /** Returns the partition whose turn it is. A pause between two polls doesn't end a turn. */
  next(): Partition | undefined {
    for (let p; (p = this.turns.first) && (p.paused || p.busy);) {
      this.endTurn(p);
      this.parked.add(p);
    }
    return this.turns.first;
  }

  /** The partition that `pop` and `take` return records of, if there is one. */
  get current(): Partition | undefined {
    const p = this.opened?.p;
    return p?.paused || p?.busy ? undefined : p;
  }

  /** Decodes a partition's first batch, and returns whether it has records. It may throw. */
  open(p: Partition): boolean {
    if (this.opened?.p === p) return true;
    const chunk = p.chunks.first;
    if (!chunk || chunk.error) return false;
    const batch = Batch.at(chunk.data, chunk.start);
    const records = batch.records(p.place, p.position.offset).reverse();
    if (records.length) this.opened = { p, batch, records };
    else this.finishBatch(p, batch);
    return records.length > 0;
  }

  /** Returns the next record of the open batch. */
  pop(): ConsumerRecord | undefined {
    const record = this.opened?.records.pop();
    if (record) this.pass(record.offset, record.offset + 1n);
    return record;
  }

  /** Returns up to `count` records of the open batch. */
  take(count: number): ConsumerRecord[] {
    const records = this.opened?.records.splice(-count).reverse() ?? [];
    const [first, last] = [records[0], records.at(-1)];
    if (!first || !last) return records;
    if (Number(last.offset - first.offset) < records.length) {
      this.pass(first.offset, last.offset + 1n);
    } else {
      for (const { offset } of records) this.pass(offset, offset + 1n, offset === last.offset);
    }
    return records;
  }

  /** Moves past consecutive records of the open batch. */
  private pass(base: bigint, next: bigint, lastTaken = true): void {
    if (!this.opened) return;
    const { p, batch, records } = this.opened;
    this.onTake?.(p, base, next, batch.epoch);
    p.gapStart = next;
    p.position = at(next, batch.epoch);
    if (records.length || !lastTaken) return;
    this.opened = undefined;
    p.turnBytes += Math.max(batch.bytes, batch.unpackedBytes);
    this.finishBatch(p, batch);
    this.skipGaps(p);
    if (p.turnBytes >= this.turnBytes) this.yieldTurn(p);
  }

  /** Passes empty batches without waiting for a poll, so that the next commit includes them. */
  private skipGaps(p: Partition): void {
    for (let chunk; (chunk = p.chunks.first);) {
      if (chunk.error || !Batch.isEmptyAt(chunk.data, chunk.start)) return;
      this.finishBatch(p, Batch.at(chunk.data, chunk.start));
    }
  }

  private finishBatch(p: Partition, batch: Batch): void {
    const chunk = p.chunks.first;
    if (!chunk) return;
    if (batch.next > p.position.offset) {
      p.position = at(batch.next, batch.epoch);
      this.onGap(p);
    }
    chunk.start += batch.bytes;
    p.bufferedBytes -= batch.bytes;
    if (chunk.start === chunk.end) this.finishChunk(p);
    else if (p.bufferedBytes < this.turnBytes) p.drained.notify();
  }

  /** Removes a partition's first chunk. */
  finishChunk(p: Partition): void {
    const chunk = p.chunks.shift();
    if (!chunk) return;
    if (!p.chunks.first) this.endTurn(p);
    p.bufferedBytes -= chunk.end - chunk.start;
    this.budget.release(costOf(chunk));
    chunk.returnCredit?.(chunk.end);
    p.drained.notify();
  }

  /** Discards all of a partition's chunks. */
  drop(p: Partition): void {
    if (this.opened?.p === p) this.opened = undefined;
    this.parked.delete(p);
    while (p.chunks.first) this.finishChunk(p);
  }
}
