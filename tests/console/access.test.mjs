// Tests who gets in with a token, a link or a single sign-on proxy, and what they can reach.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { signIn } from './browser.mjs';
import { GLOBAL, scenario, until } from './scenario.mjs';

scenario('a portal user reaches nothing of other tenants, and revoking the token of the link ends the session', { sections: GLOBAL, statuses: [400, 403, 404] }, async ({ sample, page, context, open, finds, text, press, post }) => {
  await sample.populate();
  await sample.send('globex', {}, { type: 'own.event' });
  const { delivery } = await sample.send('acme', { note: 'confidential' });
  await until('the event is stored', () => sample.api('GET', `deliveries/${delivery}`).catch(() => false));
  const token = await sample.api('POST', 'tokens', { name: 'backend', role: 'admin' });
  await page.goto((await sample.api('POST', 'tenants/globex/portal-links', { user: 'user-17' }, token.secret)).url);
  await press('Open the portal');
  await page.waitForURL('**/console/tenants/globex');
  await finds('/tenants/globex/events', 'own.event');
  await until('both deliveries are counted', async () => (await sample.api('GET', 'tenants/globex/activity')).total.delivered === 2);
  await open('/tenants/globex');
  assert.match(await text(), /Delivered\s+1\s/);

  const pages = ['/events', '/rejections', '/destinations', '/parked', `/deliveries/${delivery}`, `/deliveries/${delivery}/payload`];
  const forms = ['/new-source', '/new-source?provider=github', '/sources/orders/edit', '/sources/orders/rotate?secret=secret', '/new-destination', '/destinations/app/edit', '/new-route', '/routes/all/edit', '/settings'];
  const ofTenant = ['', ...pages, ...forms, '/sources', '/sources/orders', '/routes', '/destinations/app', '/replays', '/replays/new', '/replays/1', '/parked/key?key=acme.orders.cus_refund'];
  const edited = [...pages.slice(4), '/settings', '/destinations/archive', '/destinations/..%2F..%2Facme%2Fdestinations%2Fapp', '%2F..%2Facme/events'];
  for (const path of ['/tenants', '/new-tenant', '/plugins', '/destinations/archive', '/destinations/acme%2Fapp', ...pages, ...ofTenant.map((path) => `/tenants/acme${path}`), ...edited.map((path) => `/tenants/globex${path}`)]) {
    assert.ok([400, 403, 404].includes((await open(path)).status()), path);
  }
  for (const path of ['', '/destinations', '/new-route', '/parked', '/events?source=acme/orders', '/rejections?source=umbrella/orders', '/parked/key?key=acme.orders.cus_refund']) {
    assert.equal((await open(`/tenants/globex${path}`)).status(), 200, path);
    assert.doesNotMatch(await text(), /archive|refund\.created|XXX|initech|signature/, path);
  }
  const [pause, before] = [{ action: 'pause' }, (await sample.api('GET', 'audit?limit=1')).items];
  for (const [path, form, status, origin] of [
    ['/tenants/acme/destinations/app', pause, 404],
    ['/tenants/acme/new-route', { name: 'x', drop: 'on' }, 404],
    ['/tenants/acme/routes/all/edit', { action: 'delete', etag: '*' }, 404],
    ['/tenants/acme/sources/orders/rotate', { secret: 'secret', value: 'a value of the other tenant', overlap: '0s' }, 404],
    ['/destinations/archive', pause, 403],
    ['/new-tenant', { name: 'x' }, 403],
    ['/tenants/globex/settings', { action: 'delete', name: 'globex' }, 403],
    ['/tenants/globex/new-route', { name: 'x', to: 'archive' }, 422],
    ['/tenants/globex/new-destination', { name: 'x', url: sample.applicationUrl, allow_private: 'on' }, 403],
    ['/tenants/globex/destinations/app', pause, 403, sample.applicationUrl],
  ]) {
    assert.equal(await post(path, form, origin), status, path);
  }
  assert.deepEqual((await sample.api('GET', 'audit?limit=1')).items, before);
  assert.equal(await post('/tenants/globex/destinations/app', pause), 303);
  assert.equal((await sample.api('GET', 'audit?limit=1')).items[0].token_name, 'user-17 (portal)');

  const [cookie] = await context.cookies();
  assert.deepEqual([cookie.httpOnly, cookie.sameSite, cookie.value.includes(token.secret)], [true, 'Lax', false]);
  await sample.api('DELETE', `tokens/${token.token.id}`);
  await open('/tenants/globex/events?state=parked');
  await signIn(page, sample.token);
  assert.equal(page.url(), `${sample.origin}/console/tenants/globex/events?state=parked`);
});

scenario('a wrong token is rejected, a viewer gets no actions, and signing out ends the session', { statuses: [403] }, async ({ sample, page, context, open, sees, press }) => {
  await sample.addTenant('acme');
  await open('/sign-in?next=//example.invalid#token=wrong');
  await press('Sign in');
  await sees('The token is unknown');
  await signIn(page, ` ${(await sample.api('POST', 'tokens', { name: 'support', role: 'viewer' })).secret} `);
  await open('/tenants?name=AC');
  await sees('acme');
  for (const path of ['/tenants/acme/destinations/app', '/tenants/acme/routes', '/tenants/acme/sources', '/plugins']) {
    await open(path);
    assert.equal(await page.locator('main').locator('button, a[href*="/new-"], a[href$="/edit"]').count(), 0, path);
  }
  const copied = await context.cookies();
  await press('Sign out');
  await page.waitForURL('**/sign-in');
  await context.addCookies(copied);
  await open('/events');
  await sees('Token');
});

scenario('a link opens the portal once, where a tenant adds its own destination', { statuses: [403] }, async ({ sample, page, context, sees, follow, fill, press }) => {
  await sample.api('PUT', 'tenants/acme', {});
  const { url } = await sample.api('POST', 'tenants/acme/portal-links');
  // Loading the link, as a preview does, does not use it up.
  await page.goto(url);
  await page.goto(url);
  await press('Open the portal');
  await follow('Add a destination');
  await fill('Name', 'app');
  await fill('URL', sample.applicationUrl);
  await press('Generate');
  await press('Add the destination');
  await sees('Only an admin token may name a loopback or private address');
  await fill('URL', 'https://app.example.com/');
  await press('Add the destination');
  await sees('A destination exists');

  await context.clearCookies();
  await page.goto(url);
  await press('Open the portal');
  await sees('This link has been used');
  assert.deepEqual(await context.cookies(), []);
});

const sso = (proxy) => `[history]\n[api.sso]\nheader = "X-Forwarded-Email"\nproxies = ["${proxy}"]\nadmins = ["operator@example.com"]\nviewers = ["*@example.com"]\n`;

scenario('a trusted proxy signs in the users who have a role', { sections: sso('127.0.0.1'), statuses: [403] }, async ({ sample, page, context, open, sees, post }) => {
  const add = () => post('/new-tenant', { name: 'acme' });
  const become = (user) => context.setExtraHTTPHeaders({ 'x-forwarded-email': user });
  await become('visitor@example.org');
  await open('');
  await sees('has no access to the console');
  await become('support@example.com');
  await open('');
  assert.match(await page.locator('.account').innerText(), /^support@example.com\s+viewer$/);
  assert.equal(await add(), 403);

  await become('Operator@example.com');
  assert.deepEqual([await post('/new-tenant', { name: 'acme' }, sample.applicationUrl), await add()], [403, 303]);
  assert.deepEqual((await sample.api('GET', 'audit')).items.map((record) => [record.token, record.token_name]), [['sso', 'Operator@example.com']]);
  assert.equal((await context.request.get(`${sample.origin}/api/v1/tenants`)).status(), 401);

  const file = join(sample.directory, 'hookgate.toml');
  writeFileSync(file, readFileSync(file, 'utf8').replace('operator@', 'successor@'));
  await until('a reload has removed the admin role', async () => (await add()) === 403);
});

scenario('the header is ignored from any other address', { sections: sso('127.0.0.2') }, async ({ page, context, open }) => {
  await context.setExtraHTTPHeaders({ 'x-forwarded-email': 'operator@example.com', 'x-forwarded-for': '127.0.0.2' });
  await open('');
  assert.match(page.url(), /sign-in/);
});
