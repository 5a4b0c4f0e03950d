// A small shop with a billing consumer group and an email queue that retries and dead-letters.
// node build/examples/shop.js mq://localhost:9090
import { connect } from 'pulsemq';

await using client = await connect(process.argv[2] ?? 'mq://localhost:9090');
const producer = client.producer();

async function bill(orders: number): Promise<void> {
  await using billing = client.groupConsumer('billing', 'orders');
  await billing.handle(async (order) => {
    console.log(`billed ${String(order.key)} for ${String(order.value)}`);
    await producer.send('emails', order.key);
    if (--orders === 0) void billing.close(); // a real service would keep running
  });
}

async function mail(known: string[], deliveries: number): Promise<void> {
  await using emails = client.queueConsumer('mailers', 'emails');
  for await (const message of emails) {
    const customer = String(message.value);
    if (!known.includes(customer)) {
      await message.reject('no such address');
    } else if (customer === 'anna' && message.attempt === 1) {
      await message.nack(100, 'mail server is busy');
    } else {
      console.log(`mailed ${customer} in attempt ${message.attempt}`);
      await message.ack();
    }
    if (--deliveries === 0) break;
  }
}

await client.admin.createTopic('orders', { partitions: 1 });
await client.admin.createTopic('emails.dead');
await client.admin.createTopic('emails', { config: { 'dead.letter.topic': 'emails.dead' } });
await producer.send('orders', 'two chairs', { key: 'anna' });
await producer.send('orders', 'a table', { key: 'bert' });
await bill(2);
await mail(['anna'], 3);

for (const letter of await (await client.consumer('emails.dead')).poll()) {
  await client.admin.replayDeadLetter(letter.topic, letter.partition, letter.offset);
  console.log(`replayed the email to ${String(letter.value)}`);
}
await mail(['anna', 'bert'], 1);
