// Tests that a page which updates itself does not interrupt its user.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

import { scenario } from './scenario.mjs';

const KEY = 'acme.orders.c';
const PATH = `/tenants/acme/parked/key?key=${KEY}`;

/** Checks that a navigation completes although `change`, and the update that follows it, happen while it is pending. */
async function navigateDuring(page, change) {
  const url = new URL('/console/sign-in', page.url()).href;
  let onRequest;
  const requested = new Promise((resolve) => (onRequest = resolve));
  await page.route(url, onRequest, { times: 1 });
  await page.evaluate((url) => location.assign(url), url);
  const route = await requested;
  await change();
  // The page cannot be inspected while it navigates. It updates every second.
  await sleep(3000);
  await route.continue();
  assert.ok(await route.request().response(), 'the navigation was cancelled');
  await page.waitForURL(url);
}

scenario('an update keeps an open question and a pending navigation', { sections: '', statuses: [409] }, async ({ sample, page, context, signInAs, open, finds, sees }) => {
  const button = (name) => page.getByRole('button', { name, exact: true });
  const change = (action) => sample.api('POST', 'tenants/acme/parked', { action, filter: { key: KEY } });
  const watchRetry = async () => {
    await change('retry');
    await open(PATH);
    await button('Stop retrying').waitFor();
  };
  await sample.addTenant('acme');
  sample.respond = () => [422, 'invalid order'];
  await sample.send('acme', { customer: 'c' });
  await signInAs();
  await finds(PATH, 'invalid order');
  // A retry at a paused destination lasts until it is stopped.
  await sample.api('POST', 'tenants/acme/destinations/app/pause');

  await watchRetry();
  await page.getByText('Skip…').click();
  await button('Skip the event').focus();
  await change('stop');
  await button('Retry').waitFor();
  assert.equal(await button('Stop retrying').count(), 0);
  assert.deepEqual(await page.locator(':focus').allInnerTexts(), ['Skip the event']);

  await watchRetry();
  await navigateDuring(page, () => change('stop'));

  await watchRetry();
  await navigateDuring(page, () => context.clearCookies());

  await signInAs();
  await watchRetry();
  await context.clearCookies();
  await sees('Token');

  // A question about an earlier failure must close.
  await signInAs();
  await watchRetry();
  await page.getByText('Skip…').click();
  sample.respond = () => [422, 'unknown customer'];
  await sample.api('POST', 'tenants/acme/destinations/app/resume');
  await button('Retry').waitFor();
  await sees('unknown customer');
  assert.equal(await button('Skip the event').isVisible(), false);

  await sample.api('POST', 'tenants/acme/destinations/app/pause');
  await watchRetry();
  await change('drop');
  await sees('This key is not parked');
  assert.equal(await page.locator('.title .actions > *').count(), 0);
});
