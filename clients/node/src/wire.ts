/**
 * Reading and writing of payloads, as docs/protocol/types.md describes them. The modules in
 * protocol/ are generated and use nothing but this one. Whatever a broker sends is checked before
 * memory is taken for it.
 */

/** Bytes that do not follow the protocol. */
export class Malformed extends Error {
  override name = 'Malformed';
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();
const uvarintMax = 2 ** 31 - 1;
const topicIdBytes = 16;

const viewOf = (data: Uint8Array): DataView =>
  new DataView(data.buffer, data.byteOffset, data.length);

/** Reads a payload from its beginning to its end. Fields of bytes are views of it. */
export class Reader {
  private at = 0;
  private end: number;
  private readonly view: DataView;

  constructor(private readonly data: Uint8Array) {
    this.view = viewOf(data);
    this.end = data.length;
  }

  private take(size: number, field: string): number {
    const at = this.at;
    if (size > this.end - at) {
      throw new Malformed(`${field} at byte ${at} needs ${size} bytes; ${this.end - at} remain`);
    }
    this.at = at + size;
    return at;
  }

  bool(field: string): boolean {
    const value = this.u8(field);
    if (value > 1) throw new Malformed(`${field} is ${value}; a bool must be 0 or 1`);
    return value === 1;
  }

  u8(field: string): number {
    return this.view.getUint8(this.take(1, field));
  }

  u16(field: string): number {
    return this.view.getUint16(this.take(2, field));
  }

  i16(field: string): number {
    return this.view.getInt16(this.take(2, field));
  }

  u32(field: string): number {
    return this.view.getUint32(this.take(4, field));
  }

  i32(field: string): number {
    return this.view.getInt32(this.take(4, field));
  }

  u64(field: string): bigint {
    return this.view.getBigUint64(this.take(8, field));
  }

  i64(field: string): bigint {
    return this.view.getBigInt64(this.take(8, field));
  }

  /** Topic ids are 32 hexadecimal digits. */
  topicId(field: string): string {
    const at = this.take(topicIdBytes, field);
    return Buffer.from(this.data.buffer, this.data.byteOffset + at, topicIdBytes).toString('hex');
  }

  uvarint(field: string): number {
    let value = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = this.u8(field);
      value += (byte & 0x7f) * 2 ** shift;
      if (shift > 28 || value > uvarintMax) {
        throw new Malformed(`${field}: a varint exceeds ${uvarintMax}`);
      }
      if (byte < 0x80) {
        if (byte === 0 && shift > 0) {
          throw new Malformed(`${field}: a varint is not minimally encoded`);
        }
        return value;
      }
    }
  }

  bytes(field: string): Uint8Array {
    const size = this.uvarint(field);
    const at = this.take(size, field);
    return this.data.subarray(at, at + size);
  }

  string(field: string): string {
    const bytes = this.bytes(field);
    try {
      return decoder.decode(bytes);
    } catch {
      throw new Malformed(`${field} is not UTF-8`);
    }
  }

  /** Reads a list whose items take at least so many bytes each. */
  list<T>(field: string, least: number, item: () => T): T[] {
    const count = this.uvarint(field);
    if (count * least > this.end - this.at) {
      throw new Malformed(`${field}: ${count} items do not fit in ${this.end - this.at} bytes`);
    }
    return Array.from({ length: count }, item);
  }

  /** Calls known for each tagged field; what it does not read, and says so, is skipped. */
  tags(owner: string, known: (tag: number) => boolean): void {
    const outer = this.end;
    let last = -1;
    for (let left = this.uvarint(owner); left > 0; left--) {
      const tag = this.uvarint(owner);
      if (tag <= last) throw new Malformed(`${owner}: tag ${tag} comes after tag ${last}`);
      last = tag;
      const size = this.uvarint(owner);
      this.end = this.take(size, owner) + size;
      this.at = this.end - size;
      if (!known(tag)) this.at = this.end;
      if (this.at !== this.end) {
        throw new Malformed(`${owner}: the value of tag ${tag} has trailing bytes`);
      }
      this.end = outer;
    }
  }

  skipTags(owner: string): void {
    this.tags(owner, () => false);
  }

  rest(): Uint8Array {
    const bytes = this.data.subarray(this.at, this.end);
    this.at = this.end;
    return bytes;
  }

  /** Refuses what is behind the last field. */
  done(): void {
    if (this.at !== this.end) {
      throw new Malformed(`${this.end - this.at} bytes remain after the last field`);
    }
  }
}

/** Writes a payload. */
export class Writer {
  private data = Buffer.allocUnsafe(64); // from Node's pool, which is much faster than an array
  private view = viewOf(this.data);
  private at = 0;

  private room(size: number): number {
    const at = this.at;
    if (at + size > this.data.length) {
      const larger = Buffer.allocUnsafe(Math.max(this.data.length * 2, at + size));
      larger.set(this.data);
      this.data = larger;
      this.view = viewOf(larger);
    }
    this.at = at + size;
    return at;
  }

  bool(value: boolean): void {
    this.u8(value ? 1 : 0);
  }

  u8(value: number): void {
    const at = this.room(1);
    this.view.setUint8(at, value);
  }

  u16(value: number): void {
    const at = this.room(2);
    this.view.setUint16(at, value);
  }

  i16(value: number): void {
    const at = this.room(2);
    this.view.setInt16(at, value);
  }

  u32(value: number): void {
    const at = this.room(4);
    this.view.setUint32(at, value);
  }

  i32(value: number): void {
    const at = this.room(4);
    this.view.setInt32(at, value);
  }

  u64(value: bigint): void {
    const at = this.room(8);
    this.view.setBigUint64(at, value);
  }

  i64(value: bigint): void {
    const at = this.room(8);
    this.view.setBigInt64(at, value);
  }

  topicId(value: string): void {
    const bytes = Buffer.from(value, 'hex');
    if (bytes.length !== topicIdBytes) {
      throw new RangeError(`topic ID "${value}" must be 32 hexadecimal digits`);
    }
    this.rest(bytes);
  }

  uvarint(value: number): void {
    while (value > 0x7f) {
      this.u8((value & 0x7f) | 0x80);
      value >>>= 7;
    }
    this.u8(value);
  }

  bytes(value: Uint8Array): void {
    this.uvarint(value.length);
    this.rest(value);
  }

  string(value: string): void {
    this.bytes(encoder.encode(value));
  }

  list<T>(values: readonly T[], item: (value: T) => void): void {
    this.uvarint(values.length);
    values.forEach(item);
  }

  rest(value: Uint8Array): void {
    const at = this.room(value.length);
    this.data.set(value, at);
  }

  tags(tags: Tags): void {
    this.uvarint(tags.count);
    this.rest(tags.body.done());
  }

  noTags(): void {
    this.u8(0);
  }

  done(): Buffer {
    return this.data.subarray(0, this.at);
  }
}

/** Gathers tagged fields, whose count comes first. */
export class Tags {
  readonly body = new Writer();
  count = 0;

  add(tag: number, write: (w: Writer) => void): void {
    const value = new Writer();
    write(value);
    this.body.uvarint(tag);
    this.body.bytes(value.done());
    this.count++;
  }
}
