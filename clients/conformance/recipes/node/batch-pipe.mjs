// A consumer group that is piped into a sink that writes batches and commits their records.
import { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', { ...sink.group, commitInterval: false });

async function save(records) {
  const values = records.map((record) => record.value);
  await sink.work(...values);
  for (const record of records) await consumer.commitRecord(record);
  await sink.committed(...values);
}

const database = new Writable({
  objectMode: true,
  writev: (writes, done) => save(writes.map((write) => write.chunk)).then(() => done(), done),
});
try {
  await pipeline(consumer, database);
} finally {
  await client.close();
}
