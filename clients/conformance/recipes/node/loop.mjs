// A loop over a consumer group, which SIGTERM aborts.
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', { ...sink.group });
const stop = new AbortController();
process.once('SIGTERM', () => stop.abort());
try {
  for await (const record of consumer.records({ signal: stop.signal })) {
    await sink.work(record.value);
    consumer.ack(record);
  }
} finally {
  await client.close();
}
