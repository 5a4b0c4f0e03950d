// A group that collects several polls, and writes them when a poll is empty.
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', { ...sink.group, commitInterval: false });
const rows = [];
try {
  for (;;) {
    const records = await consumer.poll({ signal: AbortSignal.timeout(200) });
    rows.push(...records);
    if (records.length > 0 || rows.length === 0) continue;
    await sink.work(...rows.map((row) => row.value));
    consumer.ack(rows);
    rows.length = 0;
  }
} finally {
  await client.close();
}
