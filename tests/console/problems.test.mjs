// Tests that whatever keeps events from arriving is in the list of problems, and leaves it when it is solved.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';

import { GLOBAL, scenario, until } from './scenario.mjs';

const problems = async (sample, tenant, token) => (await sample.api('GET', `${tenant ? `tenants/${tenant}/` : ''}problems`, undefined, token)).items;
const tokenOf = async (sample, tenant) => (await sample.api('POST', 'tokens', { name: tenant, role: 'tenant', tenant })).secret;

/** Waits for a problem that has these fields, and returns it. */
async function problemWith(sample, fields, tenant, token) {
  let found;
  const matches = (problem) => Object.entries(fields).every(([name, value]) => problem[name] === value);
  await until(`a problem has ${JSON.stringify(fields)}`, async () => (found = (await problems(sample, tenant, token)).find(matches)));
  return found;
}

async function changeSource(sample, tenant, changes) {
  const { settings } = await sample.api('GET', `tenants/${tenant}/sources/orders`);
  await sample.api('PUT', `tenants/${tenant}/sources/orders`, { ...settings, ...changes });
}

scenario('keys that keep failing are listed while their destination accepts others', {}, async ({ sample, page, signInAs, open, finds, sees }) => {
  await sample.addTenant('acme');
  sample.respond = (_, body) => (body.includes('stuck') ? [503, 'no such shard', { 'retry-after': '600' }] : [200, 'ok']);
  for (let number = 0; number < 6; number++) await sample.send('acme', { customer: 'stuck' });
  await problemWith(sample, { destination: 'acme/app', events: 6 });
  await sample.send('acme', { customer: 'other' });
  const problem = await problemWith(sample, { kind: 'backlog', destination: 'acme/app', events: 6 }, 'acme', await tokenOf(sample, 'acme'));
  assert.match(problem.error, /503/);
  assert.ok(Date.parse(problem.since) <= Date.now());

  await signInAs();
  await sees('6 events waiting, since');
  for (const path of ['/destinations', '/tenants/acme/destinations']) await finds(path, 'acme/app\tdelayed\tClosed\t6');
  await open('/tenants/acme/destinations/app');
  await sees('Some keys keep failing');
  await sample.send('acme', { customer: 'stuck' });
  await page.locator('.facts div', { hasText: /^Backlog7$/ }).waitFor();
});

scenario('recovery that hangs or fails is listed', {}, async ({ sample, signInAs, finds }) => {
  const github = createServer((request, response) => request.url.includes('/revoked/') && response.writeHead(401).end('{}')).unref();
  await once(github.listen(0, '127.0.0.1'), 'listening');
  try {
    await sample.addTenant('acme');
    for (const name of ['hanging', 'revoked']) {
      const recover = { credential: 'a token of the sample', webhook: `repos/acme/${name}/hooks/7`, api_url: `http://127.0.0.1:${github.address().port}`, allow_private: true };
      await sample.api('PUT', `tenants/acme/sources/${name}`, { plugin: 'github', secrets: { secret: ['the secret of the sample provider'] }, recover });
    }
    await signInAs(await tokenOf(sample, 'acme'));
    await finds('/tenants/acme', 'the provider responded with 401');
    await finds('/tenants/acme', 'the provider is not responding');
    assert.ok((await problemWith(sample, { kind: 'recovery', source: 'hanging' })).since);
  } finally {
    github.close().closeAllConnections();
  }
});

scenario('spilled events, limits and pauses are counted for their tenant alone', {}, async ({ sample, signInAs, finds, sees }) => {
  for (const name of ['acme', 'globex', 'initech']) await sample.addTenant(name);
  await changeSource(sample, 'acme', { overload: 'spill' });
  await sample.api('PUT', 'tenants/acme/limits', { rate: '1/h', burst: 1 });
  for (let number = 0; number < 4; number++) assert.equal((await sample.send('acme', { number })).status, 202);
  await sample.api('PUT', 'tenants/globex/limits', { max_backlog: 2 });
  await sample.api('PUT', 'tenants/globex', { state: 'paused' });
  for (let number = 0; number < 2; number++) await sample.send('globex', { number });

  await problemWith(sample, { kind: 'spill', tenant: 'acme', source: 'orders', events: 3 });
  await problemWith(sample, { kind: 'tenant-paused', tenant: 'globex', events: 2 });
  assert.match((await problemWith(sample, { kind: 'limit', tenant: 'globex' })).hint, /spilled if their source spills/);
  assert.deepEqual(await problems(sample, 'initech', await tokenOf(sample, 'initech')), []);
  await signInAs(await tokenOf(sample, 'acme'));
  await finds('/tenants/acme', '3 events waiting, since');
  await sees('wait in the spill');
});

scenario('a test event does not clear the rejections of its source', {}, async ({ sample, signInAs, open, sees }) => {
  await sample.addTenant('acme');
  for (let number = 0; number < 2; number++) await sample.send('acme', { number }, { hash: 'sha1' });
  // The sample's own body has the time, so it could be another event.
  for (const status of [202, 200]) assert.equal((await sample.api('POST', 'tenants/acme/sources/orders/test', { id: 'same', body: '{}' })).status, status);
  await until('the test event is counted', async () => (await sample.api('GET', 'activity')).total.accepted === 1);
  assert.deepEqual((await problems(sample)).map(({ kind, events }) => [kind, events]), [['source-rejecting', 2]]);
  await signInAs();
  await sees('2 requests rejected');
  await open('/tenants/acme/sources/orders');
  await sees('Latest events');
  await sees('Rejected deliveries');

  await sample.send('acme', {});
  await until('a genuine delivery ends the problem', async () => (await problems(sample)).length === 0);
});

scenario('a spilled delivery ends the rejections of its source when it arrives, and not when it is queued', {}, async ({ sample }) => {
  const isRejecting = async () => (await problems(sample)).some(({ kind }) => kind === 'source-rejecting');
  await sample.addTenant('acme');
  await changeSource(sample, 'acme', { overload: 'spill' });
  await sample.api('PUT', 'tenants/acme/limits', { rate: '1/h', burst: 1 });
  await sample.send('acme', {}, { id: 'first' });
  await sample.send('acme', {}, { hash: 'sha1' });
  await until('the source is rejecting', isRejecting);
  // The second copy becomes a duplicate when the spill drains.
  for (let copy = 0; copy < 2; copy++) assert.equal((await sample.send('acme', {}, { id: 'spilled' })).status, 202);
  await until('the spilled deliveries end the problem', async () => !(await isRejecting()));

  await sample.send('acme', {}, { hash: 'sha1' });
  await until('the source is rejecting again', isRejecting);
  await sample.api('PUT', 'tenants/acme/limits', {});
  await until('the duplicate is counted', async () => (await sample.api('GET', 'activity')).total.duplicate === 1);
  assert.ok(await isRejecting());
});

scenario('sources without a route, and accounts at a source that is gone, are listed', {}, async ({ sample, signInAs, open, sees, text }) => {
  for (const name of ['acme', 'platform']) await sample.addTenant(name);
  await sample.share('platform');
  await sample.api('PUT', 'tenants/acme/accounts/platform/orders/7', {});
  await sample.api('PUT', 'tenants/acme/routes/all', { source: 'platform/orders', to: ['app'] });
  const token = await tokenOf(sample, 'acme');
  const listed = async () => (await problems(sample, 'acme', token)).map(({ kind, source }) => `${kind} ${source}`);
  assert.deepEqual(await listed(), ['source-unrouted orders']);
  await signInAs(token);
  for (const path of ['', '/sources', '/routes']) {
    await open(`/tenants/acme${path}`);
    assert.match(await text(), /No route matches this source/, path);
  }

  await sample.api('PUT', 'tenants/acme/routes/all', { source: 'orders', to: ['app'] });
  assert.deepEqual(await listed(), ['source-unrouted platform/orders']);
  await sample.api('PUT', 'tenants/platform', { state: 'disabled' });
  assert.deepEqual(await listed(), ['source-unavailable platform/orders']);
  await problemWith(sample, { kind: 'tenant-disabled', tenant: 'platform' });
  await sample.api('DELETE', 'tenants/platform');
  assert.deepEqual(await listed(), ['source-unavailable platform/orders']);
  await open('/tenants/acme/sources');
  await sees('accepts no events for the tenant');
});

scenario('a destination stops failing when its only bad event is skipped, and a long list says what it omits', {}, async ({ sample, signInAs, finds, follow, sees }) => {
  for (const name of ['acme', 'globex']) await sample.addTenant(name);
  sample.respond = () => [422, 'invalid order'];
  await sample.send('acme', { customer: 'c' });
  await signInAs();
  await finds('/tenants/acme/destinations', 'failing');
  await problemWith(sample, { kind: 'parked', key: 'acme.orders.c', events: 1 });
  await sample.api('POST', 'tenants/acme/parked', { action: 'skip', filter: { key: 'acme.orders.c' } });
  await finds('/tenants/acme/destinations', 'idle');
  await finds('/destinations', 'No destination needs attention');
  await finds('', 'Nothing.');

  for (let number = 0; number < 7; number++) await sample.send('globex', { customer: `c${number}` });
  await finds('', 'Not shown: 2 more marked “parked”, with 2 events');
  await follow('Show more problems');
  for (let number = 0; number < 7; number++) await sees(`globex.orders.c${number}`);
});

scenario('a tenant that a global route serves sees its own part of the problems there', { sections: GLOBAL }, async ({ sample, signInAs, open, sees, text }) => {
  for (const name of ['acme', 'globex']) {
    await sample.addTenant(name);
    for (const object of ['routes/all', 'destinations/app']) await sample.api('DELETE', `tenants/${name}/${object}`);
  }
  const token = await tokenOf(sample, 'acme');
  await signInAs(token);
  await open('/tenants/acme/destinations');
  await sees("go to the operator's destinations");
  assert.doesNotMatch(await text(), /no destinations/);

  sample.respond = () => [422, 'a private error'];
  await sample.send('acme', { customer: 'bad' });
  await problemWith(sample, { kind: 'parked', destination: 'acme/(global)', events: 1 }, 'acme', token);
  await sample.api('POST', 'destinations/archive/pause');
  for (const name of ['acme', 'globex', 'globex']) await sample.send(name, { customer: 'c' });
  await problemWith(sample, { kind: 'destination-paused', destination: 'archive', events: 3 });
  await problemWith(sample, { kind: 'destination-paused', destination: 'acme/(global)', events: 1 }, 'acme', token);
  assert.doesNotMatch(JSON.stringify(await problems(sample, 'acme', token)), /archive|globex|private/);
});

scenario("a tenant's problem at a global destination has neither the age nor the error of another tenant's", { sections: GLOBAL }, async ({ sample }) => {
  sample.respond = (path, body) => [path === '/archive' ? 503 : 200, body];
  for (const name of ['acme', 'globex']) {
    await sample.addTenant(name);
    await sample.send(name, { customer: `stuck-${name}` });
    await problemWith(sample, { destination: 'archive', events: 1 }, name);
  }
  const problem = await problemWith(sample, { destination: 'archive', events: 1 }, 'globex');
  assert.deepEqual([problem.since ?? null, problem.error ?? null], [null, null]);
  assert.ok((await problemWith(sample, { destination: 'archive', events: 2 })).since);
});
