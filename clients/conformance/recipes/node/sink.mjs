/** The programs' settings, and their stand-in for a database. The runner controls both. */

import { once } from 'node:events';
import { createConnection } from 'node:net';

const { env } = process;

export const brokers = env.APP_BROKERS;
export const client = { credentials: { user: env.APP_USER, secret: env.APP_PASSWORD } };
export const group = {
  sessionTimeout: Number(env.APP_SESSION_MS),
  rebalanceTimeout: Number(env.APP_REBALANCE_MS),
  pollInterval: Number(env.APP_HANDLER_MS),
};
export const queue = { handleTimeout: Number(env.APP_HANDLER_MS) };

/** Does the work on the messages with these values. */
export const work = (...values) => call('work', values);

/** Like work, but gives up when the signal aborts. */
export const workUntil = (signal, ...values) => call('work', values, signal);

/** Reports that a commit of the messages with these values has succeeded. */
export const committed = (...values) => call('committed', values);

async function call(verb, values, signal) {
  const socket = createConnection({ port: Number(env.APP_SINK_PORT), host: '127.0.0.1', signal });
  socket.write(`${verb} ${values.join(' ')}\n`);
  const [reply] = await once(socket, 'data');
  socket.destroy();
  if (String(reply) !== 'ok\n') throw new Error('the sink failed');
}
