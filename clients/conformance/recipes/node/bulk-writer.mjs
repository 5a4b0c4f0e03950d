// A group that writes each poll and then commits it. SIGTERM closes it.
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', { ...sink.group, commitInterval: false });
process.once('SIGTERM', () => consumer.close());
for (;;) {
  try {
    const values = (await consumer.poll()).map((record) => record.value);
    if (values.length === 0) break;
    await sink.work(...values);
    await consumer.commit();
    await sink.committed(...values);
  } catch (error) {
    if (!error.temporary && error.code !== 'STALE_EPOCH') throw error;
    console.error('continuing after', error.message);
  }
}
await client.close();
