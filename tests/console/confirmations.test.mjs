// Tests that questions and previews describe what then happens, and that the audit log says so.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

import { GLOBAL, scenario, until } from './scenario.mjs';

const KEY = 'acme.orders.c';
const KEY_PAGE = `/tenants/acme/parked/key?key=${KEY}`;
const OUTDATED = 'no longer those that you have confirmed';

const parked = async (sample) => (await sample.api('GET', `tenants/acme/parked?key=${KEY}`)).items[0];
const untilParked = (sample, count) => until(`${count} events are parked`, async () => (await parked(sample))?.count === count);
const untilRecorded = (sample, tenant, count) => until(`the history has ${count} events`, async () => (await sample.api('GET', `tenants/${tenant}/events`)).items.length === count);
const sendAll = async (sample, ids, fields = {}) => {
  for (const id of ids) await sample.send('acme', { customer: 'c', id, ...fields }, { id });
};

async function ask(page, label) {
  await page.getByText(`${label}…`, { exact: true }).click();
  return page.locator('details[open] .popover').innerText();
}

/** Lets events wait at the paused destination `acme/app`. */
async function addBacklog(sample, ids) {
  await sample.api('POST', 'tenants/acme/destinations/app/pause');
  await sendAll(sample, ids);
  await until('the events wait', async () => (await sample.api('GET', 'tenants/acme/destinations/app/status')).backlog_events === ids.length);
}

scenario('skip and drop remove only the events that their question has named', {}, async ({ sample, page, signInAs, open, sees, press }) => {
  await sample.addTenant('acme');
  sample.respond = () => [422, 'no'];
  await sendAll(sample, ['a1', 'a2']);
  await untilParked(sample, 2);
  await signInAs();
  await open(KEY_PAGE);
  assert.match(await ask(page, 'Skip'), /the event a1 at acme\/app/);
  await sample.api('POST', 'tenants/acme/parked', { action: 'skip', filter: { key: KEY } });
  await until('a2 has failed', async () => (await parked(sample))?.retrying === false);
  await press('Skip the event');
  await sees(OUTDATED);
  assert.equal((await parked(sample)).events[0].id, 'a2');

  assert.match(await ask(page, 'Drop'), /Remove 1 event at/);
  await sendAll(sample, ['a3', 'a4']);
  await untilParked(sample, 3);
  await press('Drop all events');
  await page.getByText('Remove 3 events at').waitFor({ state: 'attached' });
  await sees(OUTDATED);
  await ask(page, 'Drop');
  await press('Drop all events');
  await sees('Removed 3 events at acme/app');

  await sample.api('POST', 'tenants/acme/parked', { action: 'drop', filter: { key: KEY } });
  const records = (await sample.api('GET', 'audit')).items.filter(({ object }) => object === 'tenants/acme/parked');
  assert.deepEqual(records.map(({ action }) => action), ['drop', 'skip']);
  assert.equal(records[0].detail, `${KEY} (events: 3)`);
});

scenario("a key's page shows each destination's failure, and skips at the chosen one", {}, async ({ sample, page, signInAs, open, sees, follow, press }) => {
  await sample.addTenant('acme');
  await sample.api('PUT', 'tenants/acme/destinations/crm', { url: `${sample.applicationUrl}/crm`, allow_private: true });
  await sample.api('PUT', 'tenants/acme/routes/all', { to: ['app', 'crm'] });
  sample.respond = (path, body) => (body.includes(path === '/crm' ? '"i22"' : '"i1"') ? [422, `rejected by ${path}`] : [200, 'ok']);
  await sendAll(sample, Array.from({ length: 22 }, (_, index) => `i${index + 1}`));
  await untilParked(sample, 23);
  await signInAs();
  await open(KEY_PAGE);
  await sees('rejected by /crm');
  await sees('These are the first 20 of 23 events');
  await open('/tenants/acme/parked?destination=crm');
  await follow(KEY);
  assert.match(await ask(page, 'Skip'), /the event i22 at acme\/crm /);
  await press('Skip the event');
  await sees(/Removed the event i22 at acme\/crm/);
  assert.equal((await parked(sample)).count, 22);
  assert.equal((await parked(sample)).events[0].id, 'i1');
});

scenario('parked keys of all tenants have one cause for errors that differ in an id, and can be retried', {}, async ({ sample, page, signInAs, open, sees, press }) => {
  await sample.addTenant('acme');
  sample.respond = (_, body) => [422, `order ${JSON.parse(body).order} is unknown`];
  for (const [order, customer] of [[1001, 'a'], [1002, 'Jürgen Müller']]) await sample.send('acme', { order, customer });
  await until('both keys are parked', async () => (await sample.api('GET', 'parked')).items.length === 2);
  await signInAs();
  await sees('Jürgen Müller');
  await open('/parked');
  await sees('Jürgen Müller');
  assert.deepEqual(await page.locator('[data-label=Keys]').allInnerTexts(), ['2']);
  sample.respond = () => [200, 'ok'];
  await ask(page, 'Retry all');
  await press('Retry all keys');
  await sees('Retrying 2 keys');
  await until('both are delivered', () => sample.accepted.length === 2);
});

scenario("the questions about a tenant name the owner's events and its customers", {}, async ({ sample, page, signInAs, open, sees, press, text }) => {
  await sample.addTenant('acme');
  await sample.share('acme');
  await sendAll(sample, ['a', 'b', 'c'], { shop: 's1' });
  await untilRecorded(sample, 'acme', 3);
  for (const name of ['typo', 'globex']) await sample.api('PUT', `tenants/${name}`, {});
  await sample.api('PUT', 'tenants/typo/accounts/acme/orders/s1');
  await signInAs();
  await open('/tenants/acme/settings');
  for (const label of ['Disable', 'Delete']) assert.match(await ask(page, label), /these tenants at acme\/orders will get 404: typo/);

  await open('/tenants/typo/settings');
  assert.match(await ask(page, 'Delete'), /3 events that the owner of acme\/orders has received[^]*name, typo/);
  await sample.api('DELETE', 'tenants/typo/accounts/acme/orders/s1');
  await page.getByLabel("Enter the tenant's name").fill('Typo');
  await press('Delete the tenant');
  await sees(OUTDATED);
  assert.doesNotMatch(await ask(page, 'Delete'), /erased/);
  await page.getByLabel("Enter the tenant's name").fill('Typo');
  await press('Delete the tenant');
  await sees('Its name is free again at');
  await open('/tenants/typo/portal-links');
  assert.match(await text(), /has been deleted/);
  assert.equal(await page.locator('main form').count(), 0);
});

scenario('an account says where its earlier events have been copied', {}, async ({ sample, signInAs, open, sees, press }) => {
  await sample.addTenant('acme');
  await sample.share('acme');
  await sendAll(sample, ['a'], { shop: 's1' });
  await untilRecorded(sample, 'acme', 1);
  for (const name of ['wrong', 'right']) await sample.addTenant(name);
  await sample.api('PUT', 'tenants/wrong/accounts/acme/orders/s1');
  await signInAs();
  await open('/tenants/wrong/accounts/replay?source=acme/orders&account=s1');
  await sees('can never be copied to another tenant');
  await press('Replay 1 event');
  await sees('Progress');
  await sample.api('DELETE', 'tenants/wrong/accounts/acme/orders/s1');
  await sample.api('PUT', 'tenants/right/accounts/acme/orders/s1');
  await open('/tenants/right/accounts/replay?source=acme/orders&account=s1');
  await sees('already been copied to wrong');
});

scenario('a shorter retention is saved only after a question', { sections: '[history]\n[limits]\nrate = "600/m"' }, async ({ sample, page, signInAs, open, sees, fill, press }) => {
  await sample.addTenant('acme');
  await sendAll(sample, ['a']);
  await untilRecorded(sample, 'acme', 1);
  const retention = async () => (await sample.api('GET', 'tenants/acme/limits')).settings.history_retention;
  await signInAs();
  await open('/tenants/acme/limits');
  assert.equal(await page.getByLabel('Maximum rate').getAttribute('placeholder'), 'Default: 600/m');
  for (const value of ['3m', '4m']) {
    await fill('History retention', value);
    await press('Save the limits');
    await sees(`for good once it is older than ${value}`);
    assert.equal(await retention(), undefined);
  }
  await press('Save the limits');
  await sees(/^Saved/);
  assert.equal(await retention(), '4m');
});

scenario('the questions about routes and sources say what becomes of waiting events', {}, async ({ sample, page, signInAs, open, sees, press }) => {
  await sample.addTenant('acme');
  await sample.api('PUT', 'tenants/acme/routes/other', { to: ['app'] });
  await addBacklog(sample, ['a', 'b', 'c']);
  await signInAs();
  await open('/tenants/acme/sources/orders/edit');
  assert.match(await ask(page, 'Delete'), /3 waiting events of the source will still be delivered/);
  await open('/tenants/acme/destinations/app/edit');
  assert.match(await ask(page, 'Delete'), /uses this destination/);
  assert.equal(await page.getByRole('button', { name: 'Delete the destination' }).count(), 0);

  await open('/tenants/acme/routes/other/edit');
  const question = await ask(page, 'Delete');
  assert.match(question, /will still be delivered.*3 events for acme\/app/);
  assert.doesNotMatch(question, /parked/);
  await press('Delete the route');
  await sees('The route other has been deleted');

  await open('/tenants/acme/routes/all/edit');
  assert.match(await ask(page, 'Delete'), /will be parked: up to 3 events[^]*new events of these sources will be parked.*orders/i);
  await page.keyboard.press('Escape');
  await page.getByLabel('Source', { exact: true }).fill('another');
  await press('Save');
  await sees('Nothing has been saved yet');
  assert.equal((await sample.api('GET', 'tenants/acme/routes/all')).settings.source, undefined);
  await press('Save');
  await sees('Saved, with warnings');
  assert.equal((await sample.api('GET', 'tenants/acme/routes/all')).settings.source, 'another');
});

scenario("a route's trial uses the other routes, and the form's choice for unmatched types", {}, async ({ sample, page, signInAs, open, fill, press }) => {
  await sample.addTenant('acme');
  await sendAll(sample, ['a']);
  await untilRecorded(sample, 'acme', 1);
  const trial = async () => {
    await Promise.all([page.waitForEvent('load'), press('Try on recent events')]);
    return page.locator('#trial').innerText();
  };
  await signInAs();
  await open('/tenants/acme/routes/all/edit');
  await fill('Event type', 'hmac.other');
  assert.match(await trial(), /recorded as filtered/);
  await page.getByLabel('Unmatched types').selectOption('park');
  assert.match(await trial(), /would park its key/);
  await page.getByLabel('Unmatched types').selectOption('skip');
  await fill('Source', 'stripe');
  assert.match(await trial(), /would be parked, from: \S*orders/);
  await sample.api('PUT', 'tenants/acme/routes/rest', { to: ['app'] });
  assert.doesNotMatch(await trial(), /park|filtered/);
});

scenario('a replay warns of dropped events, and offers global destinations', { sections: GLOBAL }, async ({ sample, page, signInAs, finds }) => {
  await sample.addTenant('acme');
  sample.respond = (path) => [path === '/acme' ? 422 : 200, 'no'];
  await sendAll(sample, ['a']);
  await untilParked(sample, 1);
  await sample.api('POST', 'tenants/acme/parked', { action: 'skip', filter: { key: KEY } });
  await signInAs();
  await finds('/tenants/acme/replays/new', '1 event that had been skipped or dropped');
  assert.deepEqual(await page.getByLabel('Send to').locator('option').allInnerTexts(), ['The current routes', 'app', 'archive']);
});

scenario('recovery fetches the events that it has counted', {}, async ({ sample, page, signInAs, open, sees, press }) => {
  const now = Math.floor(Date.now() / 1000);
  const events = [1, 50].map((hours) => ({ id: `evt_${hours}`, type: 'invoice.paid', created: now - hours * 3600, data: {} }));
  sample.respond = (path) => {
    const query = new URL(path, sample.applicationUrl).searchParams;
    const data = events.filter(({ created }) => created >= query.get('created[gte]') && created < query.get('created[lt]'));
    return [200, JSON.stringify(path.includes('/events') ? { data, has_more: false } : { enabled_events: ['*'], created: 0 })];
  };
  await sample.addTenant('acme');
  const recover = { credential: 'a key', webhook: 'we_1', api_url: sample.applicationUrl, allow_private: true, max_per_second: 0 };
  await sample.api('PUT', 'tenants/acme/sources/stripe', { plugin: 'stripe', secrets: { secret: ['whsec_the secret of the endpoint'] }, recover });
  await signInAs();
  await open('/tenants/acme/sources/stripe');
  const period = page.getByLabel('Ask the provider');
  await period.selectOption('72');
  await press('Count them');
  await sees('2 can be recovered');
  assert.equal(await period.inputValue(), '72');
  await press('Recover 2 counted events');
  await sees('2 recovered');
});

scenario('the audit log says what was done, for a period and as a file', { statuses: [400] }, async ({ sample, page, signInAs, open, sees, text, fill, follow, press }) => {
  await sample.addTenant('acme');
  for (const state of ['paused', 'disabled', 'active']) await sample.api('PUT', 'tenants/acme', { state });
  const { token } = await sample.api('POST', 'tokens', { name: 'Deploy <b>bot</b>', role: 'viewer' });
  await sample.api('DELETE', `tokens/${token.id}`);
  await sample.api('POST', 'tenants/acme/portal-links', { user: 'user-17' });
  await assert.rejects(sample.api('POST', 'tokens', { name: 'expired', role: 'viewer', expires_in: '0s' }), /at least 1 second/);
  await signInAs();
  await open('/audit');
  assert.match(await text(), /"user-17"[^]*token "Deploy <b>bot<\/b>"[^]*now active[^]*now disabled[^]*now paused/);
  await fill('Until', '1h');
  await press('Filter');
  await sees('No change matches');
  await fill('Until', 'soon');
  await press('Filter');
  assert.equal(await page.getByLabel('Until').inputValue(), 'soon');

  await open('/audit?tenant=acme&since=1h');
  const [download] = await Promise.all([page.waitForEvent('download'), follow('Export')]);
  const lines = readFileSync(await download.path(), 'utf8').trimEnd().split('\n');
  assert.deepEqual(lines.map((line) => JSON.parse(line)), (await sample.api('GET', 'audit?tenant=acme')).items);
});

scenario('a retry asks first if the routes would drop or move events', {}, async ({ sample, page, signInAs, open, sees, press }) => {
  await sample.addTenant('acme');
  await sample.api('PUT', 'tenants/acme/destinations/crm', { url: `${sample.applicationUrl}/crm`, allow_private: true });
  sample.respond = () => [422, 'no'];
  await sendAll(sample, ['a1', 'a2']);
  for (const customer of ['d', 'e']) await sample.send('acme', { customer }, { id: customer });
  await until('3 keys have 4 events', async () => (await sample.api('GET', 'parked')).items.map(({ count }) => count).join() === '2,1,1');
  sample.respond = () => [200, 'ok'];
  await sample.api('PUT', 'tenants/acme/routes/all', { to: [] });
  await signInAs();
  await open(KEY_PAGE);
  await press('Retry');
  await sees('The current routes will drop 2 events');
  await sample.api('PUT', 'tenants/acme/routes/all', { to: ['crm'] });
  await press('Retry 1 key');
  await sees(OUTDATED);
  await sees('Moved to acme/crm');
  assert.equal((await parked(sample)).retrying, false);
  await press('Retry 1 key');
  await sees('The key is being retried, and the routes move 2 events');

  await open('/tenants/acme/parked');
  for (const key of ['d', 'e']) await page.getByLabel(`Select acme.orders.${key}`).check();
  await press('Retry the selected keys');
  await sees('2 keys stayed parked');
  await until('the first key has moved', async () => sample.accepted.length === 2 && !(await parked(sample)));
  await open('/parked');
  await ask(page, 'Retry all');
  await press('Retry all keys');
  await sees('The current routes will move 2 events');
  await press('Retry 2 keys');
  await until('all events have moved', async () => sample.accepted.filter((request) => request.startsWith('/crm')).length === 4);
});

scenario('the question for a skip names the later events that the routes drop', {}, async ({ sample, page, signInAs, open, sees, press }) => {
  await sample.addTenant('acme');
  await sample.api('DELETE', 'tenants/acme/routes/all');
  await sendAll(sample, ['a1', 'a2', 'a3']);
  await untilParked(sample, 3);
  await sample.api('PUT', 'tenants/acme/routes/all', { type: 'hmac.other', to: ['app'] });
  await signInAs();
  await open(KEY_PAGE);
  assert.match(await ask(page, 'Skip'), /The current routes then drop 2 events/);
  await press('Skip the event');
  await sees('Removed the event a1');
  await until('the other events are dropped', async () => !(await parked(sample)));
  assert.deepEqual(sample.accepted, []);
});
