/** Logging in: docs/protocol/auth.md. */

import { createHash, createHmac, pbkdf2, randomUUID, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';

import { PulseError } from '../errors.js';
import type { ConnectOptions } from '../options.js';
import { calls } from '../protocol/tables.js';
import { messageOf } from '../thrown.js';
import type { Connection } from './connection.js';

/** Sends one AUTH and gives the data of its answer. */
type Step = (mechanism: string, data: string) => Promise<string>;

type LoginOptions = ConnectOptions & { requestTimeout: number };

export const tokenFailure = 'the token function failed';
export const tokenTimeout = (ms: number): string => `${tokenFailure}: no response within ${ms} ms`;

const renewalDelayMin = 1000; // a callback may return a cached token that is about to expire
const timerDelayMax = 2 ** 31 - 1;

export async function logIn(live: Connection, options: LoginOptions): Promise<void> {
  if (!live.hello.mechanisms?.length) return;
  const { credentials, token } = options;
  let lifetimeMs = 0;
  const step: Step = async (mechanism, text) => {
    try {
      const response = await live.ask(calls.auth, { mechanism, data: Buffer.from(text) });
      lifetimeMs = Number(response.lifetimeMs ?? 0);
      return Buffer.from(response.data).toString();
    } catch (e) {
      // The broker gives a reason only to a client whose credentials are valid.
      if (e instanceof PulseError && e.code === 'UNAUTHENTICATED') {
        const invalid = credentials
          ? 'wrong user name or password'
          : 'the broker rejected the token; its audit log has the reason';
        const text = e.details?.principalDisabled ? 'the user is disabled' : invalid;
        throw Object.assign(new PulseError(e.code, text), { details: e.details });
      }
      throw e;
    }
  };
  if (credentials) await scram(step, credentials.user, credentials.secret, randomUUID());
  else if (token)
    await step('BEARER', typeof token === 'string' ? token : await getToken(live, token));
  if (typeof token === 'function' && lifetimeMs) scheduleRenewal(live, options, lifetimeMs);
}

async function getToken(live: Connection, source: () => string | Promise<string>): Promise<string> {
  live.awaitingToken = true;
  const token = await source();
  live.awaitingToken = false;
  return token;
}

/** Presents a new token at 80% of the lifetime, because expiry would close the connection. */
function scheduleRenewal(live: Connection, options: LoginOptions, lifetimeMs: number): void {
  if (live.failure) return;
  const delay = Math.min(Math.max(lifetimeMs * 0.8, renewalDelayMin), timerDelayMax);
  setRenewalTimer(live, delay, () => {
    renew(live, options, lifetimeMs - delay);
  });
}

/** Makes one attempt, and schedules another if it fails. A token that comes late is still used. */
function renew(live: Connection, options: LoginOptions, leftMs: number): void {
  const timeout = Math.min(options.requestTimeout, timerDelayMax);
  let failed = false;
  const fail = (e: unknown, waitedMs: number): void => {
    if (live.failure || failed) return;
    failed = true;
    const rejected = e instanceof PulseError && e.code === 'UNAUTHENTICATED';
    if (!rejected) scheduleRenewal(live, options, leftMs - waitedMs);
    options.onError?.(new Error(`${messageOf(e)}; cannot renew the token`, { cause: e }));
  };
  setRenewalTimer(live, timeout, () => {
    if (live.awaitingToken) fail(new Error(tokenTimeout(timeout)), timeout);
  });
  logIn(live, options).catch((e: unknown) => {
    fail(e, 0);
  });
}

/** Replaces the connection's timer, so that only one renewal is ever scheduled. */
function setRenewalTimer(live: Connection, ms: number, fire: () => void): void {
  clearTimeout(live.renewal);
  live.renewal = setTimeout(fire, ms).unref();
}

const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** The client's side of SCRAM-SHA-256 (RFC 5802, RFC 7677). */
export async function scram(
  step: Step,
  user: string,
  secret: string,
  nonce: string,
): Promise<void> {
  const bare = `n=${user.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`;
  const challenge = await step('SCRAM-SHA-256', `n,,${bare}`);
  const [, nonces = '', salt = '', count] = /^r=([^,]+),s=([^,]+),i=(\d+)/.exec(challenge) ?? [];
  const rounds = Number(count);
  if (!nonces.startsWith(nonce) || rounds < 4096 || rounds > 65536) {
    throw new PulseError('UNAUTHENTICATED', "the broker's SCRAM challenge is invalid");
  }
  const salted = await promisify(pbkdf2)(secret, Buffer.from(salt, 'base64'), rounds, 32, 'sha256');
  const final = `c=biws,r=${nonces}`;
  const signed = `${bare},${challenge},${final}`;
  const key = hmac(salted, 'Client Key');
  const signature = hmac(createHash('sha256').update(key).digest(), signed);
  const proof = Buffer.from(key.map((byte, i) => byte ^ signature.readUInt8(i)));
  const got = Buffer.from(await step('', `${final},p=${proof.toString('base64')}`));
  const expected = Buffer.from(`v=${hmac(hmac(salted, 'Server Key'), signed).toString('base64')}`);
  if (got.length !== expected.length || !timingSafeEqual(got, expected)) {
    throw new PulseError('UNAUTHENTICATED', "the broker's SCRAM signature is invalid");
  }
}
