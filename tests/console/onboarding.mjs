// Goes from an empty installation to a delivered event and a rotated secret, in the browser alone.
import assert from 'node:assert/strict';
import { createHmac, randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';

import { until } from './scenario.mjs';

const [SECRET, NEW_SECRET] = ['the secret of the GitHub webhook', 'the next secret of that webhook'];

/** Sends a delivery as GitHub would, and returns its status. */
async function push(url, secret) {
  const body = JSON.stringify({ ref: randomUUID() });
  const signature = `sha256=${createHmac('sha256', secret).update(body).digest('hex')}`;
  const headers = { 'content-type': 'application/json', 'x-github-event': 'push', 'x-github-delivery': randomUUID(), 'x-hub-signature-256': signature };
  return (await fetch(url, { method: 'POST', headers, body })).status;
}

export async function onboard({ sample, page, context, signInAs, sees, follow, fill, press }) {
  await context.grantPermissions(['clipboard-read']);
  await signInAs();
  await follow('Add a tenant');
  await fill('Name', ' Acme ');
  await press('Add the tenant');

  await follow('Add a destination');
  await fill('Name', 'app');
  await fill('URL', `${sample.applicationUrl}/app`);
  await press('Generate');
  const key = Buffer.from((await page.getByLabel('Signing secret').inputValue()).replace('whsec_', ''), 'base64');
  await page.getByLabel('Allow a loopback').check();
  await press('Add the destination');

  await follow('Add a route');
  await fill('Name', 'all');
  await press('Add the route');

  await follow('Add a source');
  await fill('Provider', 'Git Hub');
  await press('Search');
  await page.waitForURL('**/new-source?search=*');
  await follow(/^github$/);
  await fill('Secret', `${SECRET} `);
  await press('Add the source');
  await sees('Waiting for the first delivery');
  await press('Copy');
  const url = await page.evaluate(() => navigator.clipboard.readText());

  // The page updates itself.
  assert.equal(await push(url, NEW_SECRET), 401);
  await sees('no signature matches');
  await page.getByText('Send a test event…').click();
  await press(/^Send$/);
  await sees(/^delivered$/);
  const { 'webhook-id': id, 'webhook-timestamp': time, 'webhook-signature': signature } = sample.latestHeaders;
  assert.equal(signature, `v1,${createHmac('sha256', key).update(`${id}.${time}.${sample.accepted[0].replace('/app ', '')}`).digest('base64')}`);

  const sourcePage = page.url();
  await follow('Rejections');
  await follow(/no signature matches/);
  await sees('x-github-event');
  await sees('SHA-256 of the body');
  await page.goto(sourcePage);

  for (const [overlap, status] of [['1h', 202], ['0s', 401]]) {
    await follow('Rotate…');
    await fill('New value', NEW_SECRET);
    await fill('Accept the previous values for', overlap);
    await press('Rotate');
    await sees('URL for the provider');
    const statuses = async () => [await push(url, NEW_SECRET), await push(url, SECRET)];
    // Another process may have made the change.
    if (sample.proxy) await until('the rotation applies', async () => isDeepStrictEqual(await statuses(), [202, status]));
    assert.deepEqual(await statuses(), [202, status]);
  }
}
