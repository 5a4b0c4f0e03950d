// An assignment callback that fails, in simulated time.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { PulseError } from '../src/errors.js';
import { calls } from '../src/protocol/tables.js';
import { join } from './group.js';

for (const error of [new Error('the database is down'), new PulseError('UNREACHABLE', 'down')]) {
  for (const form of ['poll', 'handle'] as const) {
    void test(`${form} fails with the ${error.name} of onAssigned, and the consumer ends`, async (t) => {
      const { nodes, group } = await join(t, [0], { onAssigned: () => Promise.reject(error) });
      const read = (): Promise<unknown> =>
        form === 'poll' ? group.poll() : group.handle(() => assert.fail());
      await assert.rejects(nodes.finish(read()), (e) => e === error);
      await assert.rejects(nodes.finish(read()), { code: 'CLOSED', cause: error });
      assert.equal(nodes.sent(calls.fetchOffsets).length, 0);
      assert.equal(nodes.sent(calls.leaveGroup).length, 1);
    });
  }
}
