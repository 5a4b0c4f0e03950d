// A group that works on up to eight messages at once, and acks each one afterward.
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', { ...sink.group, commitInterval: false });
const running = new Set();

async function save(record) {
  await sink.work(record.value);
  consumer.ack(record);
}

try {
  for await (const record of consumer) {
    const task = save(record).then(() => running.delete(task));
    running.add(task);
    if (running.size >= 8) await Promise.race(running);
  }
} finally {
  await client.close();
}
