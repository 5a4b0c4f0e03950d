// A group that skips to the end of each partition that it gets.
import { connect } from 'pulsemq';
import * as sink from './sink.mjs';

const client = await connect(sink.brokers, sink.client);
const consumer = client.groupConsumer('work', 'work', {
  ...sink.group,
  async onAssigned(partitions) {
    const ends = await client.admin.offsets('work', 'latest');
    for (const { topic, partition } of partitions) consumer.seek(topic, partition, ends[partition]);
  },
});
try {
  await consumer.handle((record) => sink.work(record.value));
} finally {
  await client.close();
}
