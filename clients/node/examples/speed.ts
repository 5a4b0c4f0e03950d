// Sends messages to an empty topic, reads them back, and prints the seconds that each phase took.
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
