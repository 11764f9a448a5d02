// Tests the repair of many parked keys.
import assert from 'node:assert/strict';

import { scenario } from './scenario.mjs';

const KEYS = 1000;
const SENDERS = 20;

scenario('1,000 parked keys are repaired in three clicks', {}, async ({ sample, page, signInAs, open, finds, sees, follow, press }) => {
  await sample.addTenant('acme');
  sample.respond = () => [422, 'out of stock'];
  for (let first = 0; first < KEYS; first += SENDERS) {
    await Promise.all(Array.from({ length: SENDERS }, (_, offset) => sample.send('acme', { customer: `c${first + offset}` })));
  }
  await signInAs();
  await finds('/tenants/acme/parked', 'out of stock\tacme/app\t1,000');
  sample.respond = () => [200, 'ok'];
  await open('/tenants/acme');

  await follow('Parked keys');
  await page.getByText('Retry all…').click();
  await press('Retry all keys');

  await sees('No key is parked');
  assert.equal(new Set(sample.accepted).size, KEYS);
});
