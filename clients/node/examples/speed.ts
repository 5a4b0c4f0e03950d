// Measures the SDK on an empty topic, and prints the seconds of each phase.
// node build/examples/speed.js BROKERS TOPIC COUNT SIZE [keyed|latency|relay]
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';

import { connect } from 'pulsemq';

const [brokers = '', topic = '', , , mode] = process.argv.slice(2);
const [count = 0, size = 0] = process.argv.slice(4).map(Number);
await using client = await connect(brokers);
const producer = client.producer();
const value = Buffer.alloc(size);

/** Fills the topic, reads it, works on it as a queue, and reads it with a group's handler. */
async function peaks(): Promise<void> {
  let began = performance.now();
  for (let i = 0; i < count; i++) await producer.submit(topic, value);
  await producer.flush();
  console.log('produce', (performance.now() - began) / 1000);

  began = performance.now();
  const consumer = await client.consumer(topic);
  for (let left = count * size; left > 0;) {
    for (const record of await consumer.poll()) left -= record.value?.length ?? 0;
  }
  console.log('consume', (performance.now() - began) / 1000);

  const worker = client.queueConsumer('workers', topic);
  let ack = (await worker.poll())?.ack();
  began = performance.now();
  for (let i = 0; i < count / 4; i++) ack = (await worker.poll())?.ack();
  await ack;
  console.log('work', (performance.now() - began) / 1000);

  const group = client.groupConsumer('handlers', topic);
  let left = count * size;
  await group.handleBatches((records) => {
    if (left === count * size) began = performance.now();
    for (const record of records) left -= record.value?.length ?? 0;
    if (left > 0) return;
    console.log('handle', (performance.now() - began) / 1000);
    void group.close();
  });
}

/** Sends messages with distinct keys, after a warm-up. */
async function keyed(): Promise<void> {
  let key = 0;
  const send = async (left: number): Promise<void> => {
    for (; left > 0; left--) await producer.submit(topic, value, { key: String(key++) });
    await producer.flush();
  };
  await send(Math.floor(count / 4));
  const began = performance.now();
  await send(count);
  console.log('keyed', (performance.now() - began) / 1000);
}

/** Measures the median time to a consumer at 200 messages a second. */
async function latency(): Promise<void> {
  const consumer = await client.consumer(topic);
  await producer.send(topic, value, { key: 'first' });
  await consumer.poll();
  const times: number[] = [];
  const receive = async (): Promise<void> => {
    for await (const record of consumer)
      if (times.push(performance.now() - (record.value?.readDoubleBE() ?? NaN)) === count) break;
  };
  const send = async (): Promise<void> => {
    const began = performance.now();
    for (let i = 0; i < count; i++) {
      await setTimeout(Math.max(began + i * 5 - performance.now(), 0));
      value.writeDoubleBE(performance.now());
      await producer.submit(topic, value, { key: String(i) });
    }
    await producer.flush();
  };
  await Promise.all([receive(), send()]);
  const measured = times.slice(count >> 1).sort((a, b) => a - b);
  console.log('latency', (measured[measured.length >> 1] ?? NaN) / 1000);
}

/** Sends a message for each key on the input, and prints the acknowledged and delivered keys. */
async function relay(): Promise<void> {
  const report = (event: string) => (message: { key: Buffer | null }) => {
    console.log(event, String(message.key));
  };
  const send = async (key: string): Promise<void> => {
    await producer.send(topic, value, { key });
    console.log('acked', key);
  };
  // A rejected promise ends the process.
  void client.groupConsumer(`${topic}-readers`, topic).handle(report('stream'));
  void client.queueConsumer(`${topic}-workers`, topic).handle(report('queue'));
  for await (const key of createInterface({ input: process.stdin })) void send(key);
}

if (mode === undefined) await peaks();
else if (mode === 'keyed') await keyed();
else if (mode === 'latency') await latency();
else if (mode === 'relay') await relay();
else throw new RangeError(`the mode is "${mode}"; it must be keyed, latency or relay`);
