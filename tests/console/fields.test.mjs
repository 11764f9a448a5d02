// Tests that forms have the fields that messages advise, that they keep what was typed, and that awkward data fits its page.
import assert from 'node:assert/strict';

import { scenario, until } from './scenario.mjs';

const SECRET = 'the secret of the provider';

async function openPortal({ sample, page, press }) {
  await page.goto((await sample.api('POST', 'tenants/acme/portal-links')).url);
  await press('Open the portal');
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
}

/** Presses a button, and waits for the next page. */
const submit = ({ page, press }, button) => Promise.all([page.waitForEvent('load'), press(button)]);

scenario('a source gets the settings that its errors advise, and the portal is told to ask an operator', { statuses: [422] }, async (visit) => {
  const { sample, page, context, signInAs, open, sees, text, fill } = visit;
  const start = async () => {
    await open('/tenants/acme/new-source?provider=hmac');
    for (const [label, value] of [['Secret', '0123456789abcdef'], ['Header', 'X-Signature'], ['Id', 'json:/id']]) await fill(label, value);
    await page.getByText('Signature', { exact: true }).click();
    await page.getByLabel('Encoding of the secret').selectOption('hex');
    await submit(visit, 'Add the source');
  };
  await sample.api('PUT', 'tenants/acme', {});
  await openPortal(visit);
  await start();
  await sees('ask an operator to allow short keys');
  assert.doesNotMatch(await text(), /weak.key/i);

  await context.clearCookies();
  await signInAs();
  await start();
  await sees('turn on “Allow a weak key”');
  await page.getByLabel('Allow a weak key').check();
  await page.getByText('More options of the provider').click();
  await fill('Signed', '{url}{body}');
  await submit(visit, 'Add the source');
  assert.equal(await page.locator('[aria-invalid]').getAttribute('name'), 'public_url');
  await fill('Public URL', 'https://example.com/in/acme/hmac');
  await submit(visit, 'Add the source');
  const { key_forms, allow_weak_key, public_url } = (await sample.api('GET', 'tenants/acme/sources/hmac')).settings;
  assert.deepEqual([key_forms, allow_weak_key, public_url], [{ secret: 'hex' }, true, 'https://example.com/in/acme/hmac']);
});

scenario("no provider's form names a setting by its key", {}, async (visit) => {
  const { sample, page, context } = visit;
  await sample.api('PUT', 'tenants/acme', {});
  await openPortal(visit);
  const { components } = await sample.api('GET', 'openapi.json');
  const keys = Object.keys(components.schemas.SourceSettings.properties).filter((key) => key.includes('_'));
  const foreign = new RegExp(`.{0,40}(\`|\\b(${keys.join('|')})\\b).{0,40}`);
  // Presets share the texts of their plugin, so one provider stands for each text.
  const providers = new Map();
  for (const { name, notes, secrets, options } of (await sample.api('GET', 'providers')).items) {
    const texts = [...notes, ...[...secrets, ...options].map(({ description }) => description)];
    for (const text of texts.filter((text) => foreign.test(text))) providers.set(text, name);
  }
  assert.ok(providers.size > 0);
  const found = [];
  for (const name of new Set(providers.values())) {
    const html = await (await context.request.get(`${sample.origin}/console/tenants/acme/new-source?provider=${name}`)).text();
    const match = html.replace(/<[^>]*>/g, ' ').match(foreign);
    if (match) found.push(`${name}: ${match[0]}`);
  }
  assert.deepEqual(found, []);
  await visit.open('/tenants/acme/new-source?provider=coinflow');
  await page.getByText('ask an operator to set “Content TTL”').waitFor();
});

scenario('a previous secret is removed, as is OAuth2 with parameters', {}, async (visit) => {
  const { sample, page, signInAs, open, fill } = visit;
  const settings = async (path) => (await sample.api('GET', `tenants/acme/${path}`)).settings;
  await sample.addTenant('acme');
  await sample.api('PUT', 'tenants/acme/sources/orders/secrets/secret', { value: SECRET, overlap: '1h' });
  const [current] = (await settings('sources/orders')).secrets.secret;
  await signInAs();
  await open('/tenants/acme/sources/orders/rotate?secret=secret');
  await page.getByText('Remove…').click();
  await submit(visit, 'Remove the previous value');
  assert.deepEqual((await settings('sources/orders')).secrets.secret, [current]);
  await until('the previous secret is rejected', async () => (await sample.send('acme', {})).status === 401);

  const before = await settings('destinations/app');
  const oauth2 = { token_url: `${sample.applicationUrl}/token`, client_id: 'id', client_secret: SECRET, scopes: [], parameters: { audience: 'api' }, credentials: 'body' };
  await sample.api('PUT', 'tenants/acme/destinations/app', { ...before, oauth2 });
  await open('/tenants/acme/destinations/app/edit');
  for (const label of ['Token endpoint', 'Client id', 'Further parameters']) await fill(label, '');
  await page.getByLabel('Send the credentials in', { exact: true }).selectOption('');
  await page.getByLabel('Stored value of Client secret').selectOption('none');
  await submit(visit, 'Save');
  assert.deepEqual(await settings('destinations/app'), before);
});

scenario('new secrets survive an error and a trial, and a changed URL marks all stored ones', { statuses: [422] }, async (visit) => {
  const { sample, page, open, sees, fill, press } = visit;
  const value = (label) => page.getByLabel(label, { exact: true }).inputValue();
  const stored = { secrets: [`whsec_${btoa('a key of thirty-two bytes length')}`], secret_headers: { 'x-key': 'hush' }, basic_auth: { user: 'u', password: 'hush' } };
  await sample.api('PUT', 'tenants/acme', {});
  await sample.api('PUT', 'tenants/acme/destinations/app', { url: 'https://example.com/hush', headers: { 'x-team': 'hush' }, ...stored });
  await openPortal(visit);
  await open('/tenants/acme/destinations/app/edit');
  assert.equal(await page.getByText('stands for a hidden part').count(), 2);
  await fill('URL', 'https://example.net/');
  await submit(visit, 'Save');
  const marked = await page.locator('[aria-invalid]').evaluateAll((inputs) => inputs.map(({ name }) => name));
  assert.deepEqual(marked, ['secrets', 'headers', 'secret_headers.x-key', 'basic_auth.password']);

  await press('Generate');
  const typed = { 'Signing secret': await value('Signing secret'), 'Secret header x-key': '"><b>key', 'New secret headers': 'x-other: </textarea>', Password: 'new' };
  for (const [label, text] of Object.entries(typed)) await fill(label, text);
  for (const [button, headers, message] of [['Save', 'x-team: ***', 'Nothing was saved'], ['Try on recent events', 'x-team: a', 'No events yet']]) {
    await fill('Fixed headers', headers);
    await submit(visit, button);
    await sees(message);
    for (const [label, text] of Object.entries(typed)) assert.equal(await value(label), text);
    assert.equal(await page.getByLabel('Signing secret', { exact: true }).getAttribute('type'), 'text');
    assert.ok(!(await page.content()).includes('hush'));
  }
  await submit(visit, 'Save');
  assert.equal((await sample.api('GET', 'tenants/acme/destinations/app')).settings.url, 'https://example.net/');
  await open('/tenants/acme/destinations/app/edit');
  for (const label of Object.keys(typed)) assert.equal(await value(label), '');
});

scenario('a rollback or a deletion that breaks a source can be forced', { statuses: [409] }, async (visit) => {
  const { sample, page, signInAs, open, sees, text } = visit;
  const force = async () => {
    await sees('turn on “Continue even if that breaks sources”');
    assert.match(await text(), /Source acme\/shop/);
    await page.getByLabel('Continue even if').check();
    await submit(visit, 'Try again');
  };
  const upload = (version, required) => sample.api('PUT', 'plugins/shop', { v: 1, name: 'shop', version, of: 'hmac', options: { header: 'X-Signature' }, required });
  await sample.api('PUT', 'tenants/acme', {});
  await upload('1', ['id']);
  await upload('2', []);
  await sample.api('PUT', 'tenants/acme/sources/shop', { plugin: 'shop', secrets: { secret: [SECRET] }, repeat: 'deliver' });
  await signInAs();
  await open('/plugins/shop');
  await submit(visit, 'Use this version');
  await force();
  assert.equal((await sample.api('GET', 'plugins/shop')).versions[0].version, '1');

  await upload('2', []);
  await open('/plugins/shop');
  await page.getByText('Delete…').click();
  await submit(visit, 'Delete the plugin');
  await force();
  await sees('No plugin has been uploaded');
});

scenario('badges, long names and long errors stay within their rows', {}, async ({ sample, page, signInAs, open, finds }) => {
  const tenant = 'a-tenant-with-a-name-that-is-as-long-as-any-name-may-be-0123456';
  await sample.addTenant(tenant);
  await sample.api('POST', 'tokens', { name: 'W'.repeat(64), role: 'tenant', tenant, expires_in: '1day' });
  sample.respond = () => [422, `<html>${'<p>Something went wrong.</p>\n'.repeat(200)}</html>`];
  for (const customer of ['ann', 'bob']) await sample.send(tenant, { customer });
  await until('both keys are parked', async () => (await sample.api('GET', 'parked')).items.length === 2);
  await sample.send(tenant, {}, { hash: 'sha1' });
  await signInAs();
  for (const width of [1280, 390]) {
    await page.setViewportSize({ width, height: 800 });
    await finds('', 'rejecting');
    // A longer word stands for the wider fonts of other systems.
    const overlaps = (items) => items.filter((item) => {
      const badge = item.querySelector('.badge');
      badge.append(' now');
      return badge.getBoundingClientRect().right > badge.nextElementSibling.getBoundingClientRect().left;
    }).length;
    assert.equal(await page.locator('.attention li').evaluateAll(overlaps), 0);
    await open('/tokens');
    assert.ok(await page.locator('.card.flush').evaluate((card) => card.scrollWidth <= card.clientWidth), 'the Revoke button is cut off');
    await open('/parked');
    const heights = await page.locator('tbody tr').evaluateAll((rows) => rows.map((row) => row.offsetHeight));
    assert.ok(Math.max(...heights) < 350, `the rows are ${heights} pixels tall`);
  }
});

scenario('the portal offers to edit only what it may change', { statuses: [403] }, async (visit) => {
  const { sample, page, open, sees } = visit;
  await sample.addTenant('acme');
  await sample.share('acme');
  await sample.api('PUT', 'tenants/acme/destinations/own', { url: 'https://example.com/' });
  await sample.api('PUT', 'tenants/acme/routes/qualified', { to: ['acme/own'] });
  await openPortal(visit);
  for (const [path, links] of [['sources/orders', 0], ['destinations/app', 0], ['destinations/own', 1], ['routes', 1]]) {
    await open(`/tenants/acme/${path}`);
    assert.equal(await page.locator('a[href$="/edit"], a[href*="/rotate"]').count(), links, path);
  }
  for (const path of ['destinations/app/edit', 'sources/orders/rotate?secret=secret']) {
    await open(`/tenants/acme/${path}`);
    await sees('Ask an operator to change it');
  }
});

scenario("a form ignores the case of a tenant's name", {}, async (visit) => {
  const { sample, page, signInAs, open, fill } = visit;
  await sample.api('PUT', 'tenants/acme', {});
  await signInAs();
  await open('/new-token');
  await fill('Name', 'Support');
  await page.getByLabel('Role', { exact: true }).selectOption('tenant');
  await fill('Tenant', 'Acme');
  await submit(visit, 'Add the token');
  assert.equal((await sample.api('GET', 'tokens')).items[0].tenant, 'acme');
});
