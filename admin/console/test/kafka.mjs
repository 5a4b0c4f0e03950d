// Just enough of Kafka's protocol to leave a transaction open.
import assert from "node:assert/strict";
import { on } from "node:events";
import { connect } from "node:net";
import { setTimeout } from "node:timers/promises";

function int(size, value) {
  const bytes = Buffer.alloc(size);
  bytes.writeIntBE(value, 0, size);
  return bytes;
}

const string = (text) => [int(2, Buffer.byteLength(text)), Buffer.from(text)];

/** Sends a request of version 1 until the error code at errorAt in its response is 0. */
async function request(socket, key, fields, errorAt) {
  const body = Buffer.concat([int(2, key), int(2, 1), int(4, 0), string("till"), ...fields].flat());
  for (const deadline = Date.now() + 60_000; ; await setTimeout(50)) {
    socket.write(Buffer.concat([int(4, body.length), body]));
    let response = Buffer.alloc(0);
    for await (const [chunk] of on(socket, "data", { signal: AbortSignal.timeout(60_000) })) {
      response = Buffer.concat([response, chunk]);
      if (response.length >= 4 && response.length === 4 + response.readInt32BE()) break;
    }
    const code = response.subarray(errorAt).readInt16BE();
    if (code === 0) return response;
    assert.ok(Date.now() < deadline, `Kafka request ${key} still fails with error ${code}`);
  }
}

/** Starts a new epoch of a transactional ID, and opens a transaction in the topic's partition 0. */
export async function openTransaction(address, id, topic) {
  const [findCoordinator, initProducerId, addPartitions] = [10, 22, 24];
  const [host, port] = address.split(":");
  const socket = connect(Number(port), host);
  await request(socket, findCoordinator, [string(id), int(1, 1)], 12);
  const producer = await request(socket, initProducerId, [string(id), int(4, 600_000)], 12);
  const idAndEpoch = producer.subarray(14, 24);
  const partitions = [int(4, 1), string(topic), int(4, 1), int(4, 0)];
  await request(socket, addPartitions, [string(id), idAndEpoch, ...partitions], -2);
  socket.destroy();
}
