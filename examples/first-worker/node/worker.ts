// Sends a welcome email for each job in the topic "emails".
import { writeFile } from 'node:fs/promises';
import { connect, type QueueMessage } from 'pulsemq';

async function sendEmail(user: string): Promise<void> {
  await writeFile(`mailboxes/${user}/welcome.txt`, 'Welcome!\n');
}

async function handle(job: QueueMessage): Promise<void> {
  const user = String(job.value);
  try {
    await sendEmail(user);
    console.log(`attempt ${job.attempt}: sent to ${user}`); // Returning acks the job.
  } catch {
    console.log(`attempt ${job.attempt}: no mailbox for ${user}`);
    await job.nack(0, `no mailbox for ${user}`); // A delay of 0 uses the queue's backoff.
  }
}

const client = await connect('mq://127.0.0.1:9090');
const worker = client.queueConsumer('senders', 'emails');
async function shutDown(): Promise<void> {
  await worker.close(25_000); // Running jobs get 25 seconds.
  await client.close();
  process.exit();
}
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => void shutDown());
}
await worker.handle(handle);
