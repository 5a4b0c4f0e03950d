// A consumer group that is piped directly into a sink.
import { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', { ...sink.group });

async function save(record) {
  await sink.work(record.value);
}

const database = new Writable({
  objectMode: true,
  write: (record, _, done) => save(record).then(() => done(), done),
});
try {
  await pipeline(consumer, database);
} finally {
  await client.close();
}
