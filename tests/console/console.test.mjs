// Tests the pages that find and repair failures.
import assert from 'node:assert/strict';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { GLOBAL, scenario, until } from './scenario.mjs';

scenario('a failed event is found and explained, a replay leaves it out, and its key is retried', {}, async ({ sample, page, signInAs, finds, sees, follow, press }) => {
  await sample.populate();
  await signInAs();
  await finds('/events?state=parked', 'refund.created');
  await follow('refund.created');
  await sees('unknown currency XXX');
  await sees('"currency": "XXX"');
  const event = page.url();

  sample.respond = () => [200, 'ok'];
  await follow('Replay…');
  await sees('leaves out 1 event that is still waiting or parked');
  await page.getByLabel('Reason').fill('fixed');
  await press('Replay what is not waiting or parked');
  await sees('completed');
  await sees('leaves out 1 event');
  assert.equal(sample.accepted.length, 0);
  await page.goto(event);

  await press('Retry');
  await sees('This key is not parked');
  assert.deepEqual(sample.accepted.map((request) => request.match(/"currency":"(\w+)"/)[1]), ['XXX', 'EUR']);
});

scenario("one search leads from an application's webhook-id to its event", {}, async ({ sample, page, signInAs, finds, sees, follow, press, fill }) => {
  await sample.addTenant('acme');
  await sample.api('PUT', 'tenants/acme/destinations/app', { url: `${sample.applicationUrl}/acme`, allow_private: true, secrets: [`whsec_${btoa('the signing secret of the sample')}`] });
  await sample.send('acme', {}, { id: 'evt_wanted', type: 'order.paid' });
  await until('the event is delivered', () => sample.accepted.length === 1);
  const logged = sample.latestHeaders['webhook-id'];
  await sample.send('acme', {}, { id: 'evt_later' });
  await signInAs();
  await finds('/events', 'evt_later');

  await fill('Find', logged);
  await press('Search');
  await page.waitForURL('**/deliveries/*');
  await sees('evt_wanted');
});

scenario('parked keys are retried by selection and all at once', {}, async ({ sample, page, signInAs, open, finds, sees, follow, press }) => {
  const KEYS = 130;
  await sample.addTenant('acme');
  sample.respond = (_, body) => [422, body.includes('"c0"') ? 'unknown customer' : 'out of stock'];
  for (let number = 0; number < KEYS; number++) await sample.send('acme', { customer: `c${number}` }, { id: `evt_${number}` });
  await signInAs();
  await finds('/tenants/acme/parked', `out of stock\n\tacme/app\t${KEYS - 1}`);
  await sees('unknown customer');

  sample.respond = () => [200, 'ok'];
  await open('/parked');
  await follow('acme/app');
  await page.getByLabel('Select acme.orders.c0', { exact: true }).check();
  await press('Retry the selected keys');
  await until('the key is delivered', () => sample.accepted.length === 1);
  await page.getByText('Retry all…').click();
  await press('Retry all keys');
  await sees('No parked key matches');
  assert.equal(new Set(sample.accepted).size, KEYS);
});

scenario('the overview counts deliveries, and each problem links to its fix', {}, async ({ sample, page, signInAs, open, finds, sees, follow, press, text }) => {
  await sample.populate();
  for (let copy = 0; copy < 30; copy++) await sample.send('globex', {}, { id: 'same' });
  await sample.send('initech', { customer: 'a' });
  await signInAs();
  // The page updates itself.
  await until('the counts arrive', async () => /Accepted\s+4\s+Duplicate\s+29\s+Rejected\s+1\s[^]*Delivered\s+1\s/.test(await text()));
  await follow(/umbrella\/orders/);
  await sees('no signature matches');
  // The diagnosis has a time limit, after which the page gives general advice.
  await sees(/would match as hmac-sha1|has the secret that the provider shows/);

  await finds('/tenants/initech/destinations/app', 'The circuit is open');
  await open('');
  await follow(/initech\/app/);
  await sees('upstream connect error');
  await press('Send a test event');
  await sees('The test failed');
  await press('Pause');
  await sees('This destination is paused');
  sample.respond = () => [200, 'ok'];
  await press('Resume');
  await page.getByRole('button', { name: 'Pause' }).waitFor();
  await finds('/tenants/initech/destinations', 'healthy');

  await open('');
  await follow(/cus_refund/);
  assert.equal(await page.getByRole('button', { name: 'Skip the event' }).isVisible(), false);
  await page.getByText('Skip…').click();
  await press('Skip the event');
  await sees('This key is not parked');
  const audited = (await sample.api('GET', 'audit')).items.slice(0, 4).map((record) => record.action);
  assert.deepEqual(audited, ['skip', 'resume', 'pause', 'test']);
});

scenario('a destination that limits requests is shown as such, and its events say until when they wait', {}, async ({ sample, signInAs, finds, follow, sees }) => {
  await sample.addTenant('acme');
  sample.respond = () => [429, '', { 'retry-after': '600' }];
  for (const id of ['first', 'second']) await sample.send('acme', { customer: 'c' }, { id });
  await signInAs();
  await finds('', 'rate-limited');
  await follow(/acme\/app/);
  await sees('This destination is limiting requests');
  await finds('/events?state=waiting', 'second');
  await finds('/deliveries/second', 'An earlier event of its key must be delivered first');
  await finds('/deliveries/first', 'limiting requests with HTTP 429. The next attempt is not before');
  await sees(/UTC, in \d+ min/);
  await finds('/tenants/acme/destinations/app', 'Next attempt');
});

scenario('the API and the console skip one item of a split event', {}, async ({ sample, page, signInAs, finds, sees, press }) => {
  await sample.addTenant('acme');
  await sample.api('PUT', 'tenants/acme/destinations/app', { url: `${sample.applicationUrl}/acme`, allow_private: true, transform: 'split', transform_options: { items: '/items' } });
  sample.respond = (_, body) => [body.includes('bad') ? 422 : 200, ''];
  await sample.send('acme', { customer: 'c', items: [{ n: 1 }, { bad: 2 }, { bad: 3 }, { n: 4 }] });
  await signInAs();
  const path = '/tenants/acme/parked/key?key=acme.orders.c';
  await finds(path, 'item 2 of 4');
  const { items } = await sample.api('POST', 'tenants/acme/parked', { action: 'skip', filter: { key: 'acme.orders.c' } });
  assert.deepEqual(items[0].skipped_items, [{ destination: 'acme/app', number: 2, count: 4 }]);

  await finds(path, 'item 3 of 4');
  await page.getByText('Skip…').click();
  await press('Skip the event');
  await sees('the failed item was skipped');
  await finds(path, 'This key is not parked');
  assert.deepEqual(sample.accepted, ['/acme {"n":1}', '/acme {"n":4}']);
});

scenario('the live tail follows a search, whose results are replayed until the job is cancelled', {}, async ({ sample, page, signInAs, open, sees, follow, press, text }) => {
  await sample.addTenant('acme');
  await signInAs();
  await open('/tenants/acme/events');
  await sees('No events yet');
  await page.getByLabel('Type').fill('hmac.order.*');
  await press('Search');
  await page.waitForURL('**/events?type=hmac.order.*');
  await follow('Live tail');
  for (const type of ['refund.created', 'order.paid', 'order.shipped']) await sample.send('acme', { type }, { type });
  await sees('order.shipped');
  assert.doesNotMatch(await text(), /refund/);

  await sample.api('POST', 'tenants/acme/destinations/app/pause');
  await follow('Replay these…');
  await press('Replay 2 events');
  await page.getByText('Cancel…').click();
  await press('Cancel the replay');
  await sees('cancelled');
});

scenario('a global destination is tested, paused and resumed', { sections: GLOBAL }, async ({ sample, signInAs, open, finds, sees, follow, press }) => {
  await sample.addTenant('acme');
  await signInAs();
  await open('/destinations');
  await follow('archive');
  await press('Send a test event');
  await sees('The test event was delivered');
  await press('Pause');
  await sees('This destination is paused');
  sample.accepted = [];
  await sample.send('acme', {});
  await finds('', '1 event waiting');
  assert.ok(!sample.accepted.includes('/archive {}'));
  await follow(/archive/);
  await press('Resume');
  await until('the backlog is delivered', () => sample.accepted.includes('/archive {}'));
  assert.deepEqual((await sample.api('GET', 'audit?limit=1')).items.map(({ action, object, tenant }) => [action, object, tenant]), [['resume', 'destinations/archive', undefined]]);
});

scenario('markup in any field is shown as text, and a binary payload is downloaded intact', {}, async ({ sample, page, signInAs, finds, follow, sees }) => {
  const markup = (field) => `"><img/src=x/onerror=alert(1)><script>${field}</script>`;
  await sample.addTenant('acme');
  sample.respond = (path, body) => (body.includes('customer') ? [422, markup('response')] : [200, 'ok']);
  const body = { customer: markup('key'), [markup('payload')]: 1 };
  const { delivery } = await sample.send('acme', body, { id: markup('id'), type: markup('type'), headers: { 'x-note': markup('header') } });
  await signInAs((await sample.api('POST', 'tokens', { name: markup('name'), role: 'admin' })).secret);
  await finds('/parked', 'acme/orders');
  const key = (await page.locator('td a').getAttribute('href')).replace('/console', '');
  for (const [path, fields] of [
    [`/deliveries/${delivery}`, ['response', 'payload', 'header', 'key', 'id', 'type']],
    ['/events', ['id', 'type', 'key']],
    [key, ['response']],
    ['', ['response']],
    [`/tenants/acme/replays/new?key=${encodeURIComponent(markup('query'))}`, ['query']],
  ]) {
    await finds(path, `<script>${fields[0]}</script>`);
    for (const field of fields) await sees(`<script>${field}</script>`);
    assert.match(await page.locator('.account').innerText(), /<script>name/);
    assert.equal(await page.locator('body script, img:not(.brand img)').count(), 0, path);
  }

  const bytes = Buffer.from(Array.from({ length: 500_000 }, (_, index) => (index * 7) % 256));
  const binary = await sample.send('acme', bytes, { type: 'binary', headers: { 'content-type': 'application/octet-stream' } });
  await finds('/events', 'binary');
  await finds(`/deliveries/${binary.delivery}`, '00 07 0e 15');
  const [download] = await Promise.all([page.waitForEvent('download'), follow('Download')]);
  assert.ok(readFileSync(await download.path()).equals(bytes));
});

scenario('pages say that the history is down', { statuses: [503] }, async ({ sample, signInAs, finds }) => {
  await signInAs();
  const history = join(sample.directory, 'history');
  renameSync(history, `${history}.moved`);
  writeFileSync(history, 'not a directory');
  for (const path of ['', '/events', '/rejections', '/destinations']) await finds(path, 'The history cannot be used now');
});

scenario('pages say how to turn the history on', { sections: '', statuses: [409] }, async ({ signInAs, finds }) => {
  await signInAs();
  for (const path of ['', '/events']) await finds(path, 'Ask an operator to turn the history on');
});
