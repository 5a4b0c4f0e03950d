// A group that logs any error and polls again.
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', { ...sink.group });
for (;;) {
  try {
    const records = await consumer.poll();
    await sink.work(...records.map((record) => record.value));
    consumer.ack(records);
  } catch (error) {
    console.error('continuing after', error.message);
  }
}
