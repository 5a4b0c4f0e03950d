// Fills an empty topic, reads it, works on it as a queue, and prints the seconds of each phase.
// node build/examples/speed.js BROKERS TOPIC COUNT SIZE
import { connect } from 'pulsemq';

const [brokers = '', topic = ''] = process.argv.slice(2);
const [count = 0, size = 0] = process.argv.slice(4).map(Number);
await using client = await connect(brokers);

const producer = client.producer();
const value = Buffer.alloc(size);
let began = performance.now();
for (let i = 0; i < count; i++) await producer.submit(topic, value);
if (await producer.flush()) throw new Error('some messages were not stored');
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
