// What clients/node/examples/speed.ts does, with @platformatic/kafka.
import { setTimeout } from 'node:timers/promises';

import { Consumer, Producer } from '@platformatic/kafka';

const [brokers, topic, , , mode] = process.argv.slice(2);
const [count, size] = process.argv.slice(4).map(Number);
const common = { clientId: 'speed', bootstrapBrokers: [brokers] };

const idempotent = mode === 'keyed';
const producer = new Producer({ ...common, acks: -1, idempotent });
await producer.metadata({ topics: [topic] });
const value = Buffer.alloc(size);

// The client doesn't batch, so it is given 5,000 messages at a time. With idempotence they must be
// in one call, because concurrent calls would get the same sequence numbers.
const calls = idempotent ? 1 : 5;
async function sendAll(unsent, message) {
  async function send() {
    while (unsent > 0) {
      const messages = Array.from({ length: Math.min(unsent, 5000 / calls) }, message);
      unsent -= messages.length;
      await producer.send({ messages });
    }
  }
  await Promise.all(Array.from({ length: calls }, send));
}

// The client can't consume without a group.
function consume() {
  const consumer = new Consumer({ ...common, groupId: topic });
  return consumer.consume({ topics: [topic], mode: 'earliest', autocommit: false });
}

/** Passes each record to a function until it returns true. */
function readUntil(records, done) {
  return new Promise((resolve) => records.on('data', (record) => done(record) && resolve()));
}

async function peaks() {
  let began = performance.now();
  await sendAll(count, () => ({ topic, value }));
  console.log('produce', (performance.now() - began) / 1000);

  const records = await consume();
  let left = count * size;
  began = performance.now();
  await readUntil(records, (record) => (left -= record.value.length) <= 0);
  console.log('consume', (performance.now() - began) / 1000);
}

async function keyed() {
  let key = 0;
  const message = () => ({ topic, value, key: Buffer.from(String(key++)) });
  await sendAll(Math.floor(count / 4), message);
  const began = performance.now();
  await sendAll(count, message);
  console.log('keyed', (performance.now() - began) / 1000);
}

async function latency() {
  const records = await consume();
  await producer.send({ messages: [{ topic, value, key: Buffer.from('first') }] });
  await readUntil(records, () => true);
  const times = [];
  const measure = (record) => times.push(performance.now() - record.value.readDoubleBE()) === count;
  const pending = [readUntil(records, measure)];
  const began = performance.now();
  for (let i = 0; i < count; i++) {
    await setTimeout(Math.max(began + i * 5 - performance.now(), 0));
    const message = { topic, value: Buffer.from(value), key: Buffer.from(String(i)) };
    message.value.writeDoubleBE(performance.now());
    pending.push(producer.send({ messages: [message] }));
  }
  await Promise.all(pending);
  const measured = times.slice(count >> 1).sort((a, b) => a - b);
  console.log('latency', measured[measured.length >> 1] / 1000);
}

if (mode === undefined) await peaks();
else if (mode === 'keyed') await keyed();
else if (mode === 'latency') await latency();
else throw new RangeError(`the mode is "${mode}"; it must be keyed or latency`);
process.exit();
