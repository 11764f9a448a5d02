// Tests the repair of many parked keys.
import assert from 'node:assert/strict';

import { scenario, until } from './scenario.mjs';

const KEYS = 1000;
const SENDERS = 20;

async function countParkedKeys(sample, after) {
  const query = new URLSearchParams({ limit: 100, ...(after && { after }) });
  const { items, next } = await sample.api('GET', `tenants/acme/parked?${query}`);
  return items.length + (next ? await countParkedKeys(sample, next) : 0);
}

scenario('1,000 parked keys are repaired in three clicks', {}, async ({ sample, page, signInAs, open, text, sees, follow, press }) => {
  await sample.addTenant('acme');
  sample.respond = () => [422, 'out of stock'];
  for (let first = 0; first < KEYS; first += SENDERS) {
    await Promise.all(Array.from({ length: SENDERS }, (_, offset) => sample.send('acme', { customer: `c${first + offset}` })));
  }
  await until('every key is parked', async () => (await countParkedKeys(sample)) === KEYS);
  await signInAs();
  await open('/tenants/acme/parked');
  // On a busy machine, the page stops counting after a time limit, and says how many keys it has read.
  const shown = await text();
  const counted = shown.match(/The causes are those of the first (\S+) keys/)?.[1] ?? '1,000';
  assert.match(shown, new RegExp(`out of stock\n\tacme/app\t${counted}\n`));
  sample.respond = () => [200, 'ok'];
  await open('/tenants/acme');

  await follow('Parked keys');
  await page.getByText('Retry all…').click();
  let started = Date.now();
  await press('Retry all keys');
  while (new URL(page.url()).searchParams.has('rest')) {
    assert.ok(Date.now() - started >= 30_000, 'only a request that has reached its time limit asks to be continued');
    started = Date.now();
    await press('Continue');
  }

  await sees('No key is parked');
  assert.equal(new Set(sample.accepted).size, KEYS);
});
