// Tests the console in Chromium. Each test also fails if the browser logs an error, or a request leaves the origin.
import assert from 'node:assert/strict';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { launch, requireTool, signIn } from './browser.mjs';
import { Sample } from './sample.mjs';

const TIMEOUT = 60_000;
const browser = await launch();
after(() => browser.close());

async function until(what, condition) {
  for (const end = Date.now() + TIMEOUT; !(await condition()); await sleep(200)) assert.ok(Date.now() < end, `timed out: ${what}`);
}

/** Defines a test with a gateway of its own. `statuses` are the error statuses that its pages may have. */
function scenario(name, { sections, statuses = [] }, run) {
  test(name, async () => {
    const [sample, context, faults] = [await new Sample().start(sections), await browser.newContext(), []];
    context.setDefaultTimeout(TIMEOUT);
    const page = await context.newPage();
    page.on('console', (message) => {
      const isExpected = statuses.some((status) => message.text().includes(`a status of ${status}`));
      if (message.type() === 'error' && !isExpected) faults.push(message.text());
    });
    page.on('pageerror', (error) => faults.push(error.message));
    page.on('dialog', (dialog) => faults.push(`a script ran: ${dialog.message()}`));
    page.on('request', (request) => new URL(request.url()).origin === sample.origin || faults.push(request.url()));
    const visit = {
      open: (path) => page.goto(`${sample.origin}/console${path}`),
      text: () => page.locator('main').innerText(),
      sees: (text) => page.locator('main').getByText(text).first().waitFor(),
      follow: (name) => page.getByRole('link', { name }).first().click(),
      press: (name) => page.getByRole('button', { name, exact: true }).click(),
      /** Loads a page until it has the text, because records reach the history a moment later. */
      finds: (path, text) => until(`${path} shows ${text}`, async () => (await visit.open(path)) && (await visit.text()).includes(text)),
      async signInAs(token = sample.token) {
        await visit.open('');
        await signIn(page, token);
      },
    };
    try {
      if (sections !== '') await until('the history exists', () => sample.api('GET', 'events').catch(() => false));
      await run({ sample, page, context, ...visit });
      assert.deepEqual(faults, []);
    } finally {
      await context.close();
      await sample.stop();
    }
  });
}

scenario('a failed event is found, explained and replayed, and its key is retried', {}, async ({ sample, page, signInAs, finds, sees, follow, press }) => {
  await sample.populate();
  await signInAs();
  await finds('/events?state=parked', 'refund.created');
  await follow('refund.created');
  await sees('unknown currency XXX');
  await sees('"currency": "XXX"');
  const event = page.url();

  sample.respond = () => [200, 'ok'];
  await follow('Replay…');
  await page.getByLabel('Reason').fill('fixed');
  await press('Replay 1 event');
  await sees('completed');
  assert.equal(sample.accepted.length, 1);
  await finds(event.split('/console')[1], 'replayed');

  await follow('Open the parked key');
  await press('Retry');
  await sees('This key is not parked');
  assert.deepEqual(sample.accepted.map((request) => request.match(/"currency":"(\w+)"/)[1]), ['XXX', 'XXX', 'EUR']);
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

const GLOBAL = '[history]\n[destinations.archive]\nurl = "$APPLICATION/archive"\nallow_private = true\n[[routes]]\nto = ["archive"]\n';

scenario('a tenant reaches nothing of others, and revoking its token ends its session', { sections: GLOBAL, statuses: [400, 403, 404] }, async ({ sample, page, context, signInAs, open, finds, text }) => {
  await sample.populate();
  await sample.send('globex', {}, { type: 'own.event' });
  const { delivery } = await sample.send('acme', { note: 'confidential' });
  await until('the event is stored', () => sample.api('GET', `deliveries/${delivery}`).catch(() => false));
  const token = await sample.api('POST', 'tokens', { name: 'portal', role: 'tenant', tenant: 'globex' });
  await signInAs(token.secret);
  assert.equal(page.url(), `${sample.origin}/console/tenants/globex`);
  await finds('/tenants/globex/events', 'own.event');
  await until('both deliveries are counted', async () => (await sample.api('GET', 'tenants/globex/activity')).total.delivered === 2);
  await open('/tenants/globex');
  assert.match(await text(), /Delivered\s+1\s/);

  const pages = ['/events', '/rejections', '/destinations', '/parked', `/deliveries/${delivery}`, `/deliveries/${delivery}/payload`];
  const ofTenant = ['', ...pages, '/sources', '/destinations/app', '/replays', '/replays/new', '/replays/1', '/parked/key?key=acme.orders.cus_refund'];
  const edited = [...pages.slice(4), '/destinations/archive', '/destinations/..%2F..%2Facme%2Fdestinations%2Fapp', '%2F..%2Facme/events'];
  for (const path of ['/tenants', ...pages, ...ofTenant.map((path) => `/tenants/acme${path}`), ...edited.map((path) => `/tenants/globex${path}`)]) {
    assert.ok([400, 403, 404].includes((await open(path)).status()), path);
  }
  for (const path of ['', '/destinations', '/parked', '/events?source=acme/orders', '/rejections?source=umbrella/orders', '/parked/key?key=acme.orders.cus_refund']) {
    assert.equal((await open(`/tenants/globex${path}`)).status(), 200, path);
    assert.doesNotMatch(await text(), /archive|refund\.created|XXX|initech|signature/, path);
  }
  const post = (path, origin) => context.request.post(`${sample.origin}/console/tenants/${path}`, { form: { action: 'pause' }, headers: { origin }, maxRedirects: 0 });
  const statuses = [await post('acme/destinations/app', sample.origin), await post('globex/destinations/app', sample.applicationUrl), await post('globex/destinations/app', sample.origin)];
  assert.deepEqual(statuses.map((response) => response.status()), [404, 403, 303]);

  const [cookie] = await context.cookies();
  assert.deepEqual([cookie.httpOnly, cookie.sameSite, cookie.value.includes(token.secret)], [true, 'Lax', false]);
  await sample.api('DELETE', `tokens/${token.token.id}`);
  await open('/tenants/globex/events?state=parked');
  await signIn(page, sample.token);
  assert.equal(page.url(), `${sample.origin}/console/tenants/globex/events?state=parked`);
});

scenario('a wrong token is rejected, a viewer gets no actions, and signing out ends the visit', { statuses: [403] }, async ({ sample, page, open, sees, press }) => {
  await sample.addTenant('acme');
  await open('/sign-in?next=//example.invalid#token=wrong');
  await press('Sign in');
  await sees('The token is unknown');
  await signIn(page, ` ${(await sample.api('POST', 'tokens', { name: 'support', role: 'viewer' })).secret} `);
  await open('/tenants?name=AC');
  await sees('acme');
  await open('/tenants/acme/destinations/app');
  assert.equal(await page.locator('main').getByRole('button').count(), 0);
  await press('Sign out');
  await page.waitForURL('**/sign-in');
  await open('/events');
  await sees('Token');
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
  for (const path of ['', '/events']) await finds(path, 'Add a [history] section');
});

scenario('no page has a serious accessibility violation, in either theme or on a phone', {}, async ({ sample, page, signInAs, open, finds }) => {
  const check = async (path) => {
    for (const [colorScheme, width] of [['light', 1280], ['dark', 375]]) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 800 });
      assert.equal((await open(path)).status(), 200, path);
      await page.evaluate(requireTool('axe-core').source);
      const { violations } = await page.evaluate(() => axe.run({ preload: false, resultTypes: ['violations'] }));
      const serious = violations.filter(({ impact }) => ['serious', 'critical'].includes(impact));
      assert.deepEqual(serious.map(({ id, nodes }) => `${path} (${colorScheme}) ${id}: ${nodes[0].html}`), []);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${path} is wider than ${width} pixels`);
      if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${colorScheme}${path.replace(/\W/g, '-')}.png`), fullPage: true });
    }
  };
  // A hidden page does not update itself while it is being checked.
  await page.addInitScript(() => Object.defineProperty(document, 'hidden', { value: true }));
  await sample.populate();
  for (let count = 0; count < 25; count++) await sample.sendNext();
  await check('/sign-in');
  await signInAs();
  await finds('', 'initech/app');
  const [{ delivery }] = (await sample.api('GET', 'events?state=parked')).items;
  await sample.api('POST', 'tenants/acme/replays', { filter: { state: 'parked' } });
  await finds('/tenants/acme/replays', 'failed');
  const ofTenant = ['/sources', '/destinations/app', '/parked/key?key=acme.orders.cus_refund', '/replays', '/replays/new', '/replays/1'];
  for (const path of ['', '/tenants', '/events?since=2020-01-01T00:00', '/rejections', '/destinations', '/parked', `/deliveries/${delivery}`]) await check(path);
  for (const path of ofTenant) await check(`/tenants/acme${path}`);
});
