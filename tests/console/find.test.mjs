// Tests the Find box, and the actions that the pages of events offer.
import assert from 'node:assert/strict';

import { GLOBAL, scenario, until } from './scenario.mjs';

const BATCH = Buffer.from(String.raw`{"name":"J\u00fcrgen","url":"https:\/\/a.example\/b","status":"refunded","items":[1,2]}`);

const hasEvents = (sample, query, count) => until(`${count} events match ${query}`, async () => (await sample.api('GET', `events?${query}`)).items.length === count);

scenario('Find finds sent ids, escaped text and display names', {}, async ({ sample, page, signInAs, open, text, sees, fill, press, follow }) => {
  for (const name of ['acme', 'globex']) await sample.addTenant(name);
  await sample.api('PUT', 'tenants/acme', { display_name: 'Müller & Söhne' });
  await sample.api('PUT', 'tenants/acme/destinations/app', { url: sample.applicationUrl, allow_private: true, transform: 'split', transform_options: { items: '/items' } });
  await sample.send('globex', { status: 'paid' }, { id: 'evt-other' });
  await hasEvents(sample, 'state=delivered', 1);
  const { delivery } = await sample.send('acme', BATCH, { id: 'evt-batch' });
  await hasEvents(sample, 'state=delivered', 2);
  const itemKey = sample.latestHeaders['idempotency-key'];
  await sample.api('POST', 'tenants/acme/replays', { filter: {}, new_key: true });
  await until('the replay has arrived', () => sample.accepted.length === 5);
  await signInAs();
  const find = async (value) => {
    await open('/events');
    await fill('Find', value);
    await press('Search');
  };

  await find(itemKey);
  await page.waitForURL(`**/deliveries/${delivery}`);
  const shownLine = (await page.locator('pre.payload').innerText()).split('\n').find((line) => line.includes('status'));
  for (const value of [sample.latestHeaders['idempotency-key'], 'Jürgen', 'https://a.example/b', shownLine, 'müller & söhne']) {
    await find(value);
    await sees('Searched 2 events');
    assert.deepEqual((await text()).match(/evt-\w+/g), ['evt-batch'], value);
  }
  await sees('it includes all events of acme');
  await follow(/^acme$/);
  await page.waitForURL('**/tenants/acme/events');
});

scenario('the events of all tenants can be replayed, and lead to their parked keys', {}, async ({ sample, page, signInAs, open, sees, follow }) => {
  for (const name of ['acme', 'globex', 'initech']) await sample.addTenant(name);
  sample.respond = (path) => (path === '/initech' ? [422, 'no'] : [200, 'ok']);
  for (const name of ['acme', 'globex', 'initech']) await sample.send(name, { note: 'hello' });
  await hasEvents(sample, 'state=delivered', 2);
  await hasEvents(sample, 'state=parked', 1);
  await signInAs();

  await open('/events?q=hello');
  await sees('A replay cannot select events');
  await follow('Open the parked keys');
  await page.waitForURL('**/console/parked');

  await open('/events?state=delivered');
  await follow('Replay these…');
  await page.getByRole('button', { name: /^Replay / }).click();
  await until('both events have arrived again', () => sample.accepted.length === 4);
});

scenario('the portal offers Replay only to a tenant that has a destination', { sections: GLOBAL }, async ({ sample, page, open, sees, press }) => {
  await sample.addTenant('acme');
  for (const path of ['routes/all', 'destinations/app']) await sample.api('DELETE', `tenants/acme/${path}`);
  const { delivery } = await sample.send('acme', {});
  await hasEvents(sample, 'state=delivered', 1);
  await page.goto((await sample.api('POST', 'tenants/acme/portal-links')).url);
  await press('Open the portal');
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
  const paths = ['/tenants/acme/events', `/tenants/acme/deliveries/${delivery}`];
  const replayLinks = page.getByRole('link', { name: /^Replay.*…$/ });

  for (const path of paths) {
    await open(path);
    await sees('only to a destination of your own');
    assert.equal(await replayLinks.count(), 0);
  }
  await sample.api('PUT', 'tenants/acme/destinations/own', { url: sample.applicationUrl, allow_private: true });
  for (const path of paths) {
    await open(path);
    await replayLinks.click();
    await page.getByRole('button', { name: /^Replay / }).waitFor();
  }
});
