// A consumer group in manual mode that is piped into a sink, which acks each message.
import { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', { ...sink.group, commitInterval: false });

async function save(record) {
  await sink.work(record.value);
  consumer.ack(record);
}

const database = new Writable({
  objectMode: true,
  write: (record, _, done) => save(record).then(() => done(), done),
});
try {
  await pipeline(consumer.records(), database);
} finally {
  await client.close();
}
