// Tests the forms that add and change tenants, sources, destinations, routes and plugins.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';

import { onboard } from './onboarding.mjs';
import { TARGET } from './sample.mjs';
import { scenario, until } from './scenario.mjs';

const SECRET = 'a secret that is never shown once stored';

scenario('from an empty installation to a delivered event, and a rotated secret', {}, onboard);

scenario('an error is shown beside its field, and the input is kept', { statuses: [422] }, async ({ sample, page, signInAs, open, sees, fill, press }) => {
  const markup = '"><script>alert(1)</script>';
  await sample.addTenant('acme');
  await signInAs();
  await open('/tenants/acme/new-source?provider=hmac');
  const submit = async (name, message) => {
    await fill('Name', name);
    await press('Add the source');
    await sees(message);
    assert.equal(await page.getByLabel('Secret', { exact: true }).inputValue(), SECRET);
  };
  await fill('Secret', SECRET);
  await fill('Header', markup);
  await submit(markup, 'Use at most 63 letters');
  await submit('orders', 'This name is in use');
  assert.equal(await page.getByLabel('Header', { exact: true }).inputValue(), markup);
  assert.equal(await page.locator('body script').count(), 0);

  await fill('Header', 'X-Signature');
  await page.getByText('Order and history').click();
  await fill('Maximum age of a signature', 'soon');
  await submit('shop', 'soon');
  assert.equal(await page.locator('[aria-invalid]').getAttribute('name'), 'max_age');

  await open('/tenants/acme/routes/all/edit');
  await page.getByLabel('app').uncheck();
  await press('Save');
  await sees('Choose either destinations or to drop the events');
  assert.deepEqual((await sample.api('GET', 'tenants/acme/sources')).items.map(({ name }) => name), ['orders']);
});

scenario('a form keeps the other settings, and does not overwrite a concurrent change', { statuses: [409, 412, 422] }, async ({ sample, page, signInAs, open, sees, fill, press }) => {
  await sample.addTenant('acme');
  const [path, edit] = ['tenants/acme/destinations/app', '/tenants/acme/destinations/app/edit'];
  const settings = async () => (await sample.api('GET', path)).settings;
  await sample.api('PUT', path, { ...(await settings()), breaker_failures: 3, secret_headers: { 'x-key': 'first' }, basic_auth: { user: 'u', password: 'p' } });
  const before = await settings();
  const save = async (message) => {
    await press('Save');
    await page.locator('main').getByText(message).or(page.getByText(/^Saved/)).first().waitFor();
  };
  await signInAs();
  await open(edit);
  await page.getByText('Rate and retries').click();
  await fill('Statuses to retry', '409, 423');
  await save('Circuit');
  assert.deepEqual(await settings(), { ...before, retry_statuses: [409, 423] });

  await open(edit);
  await fill('URL', `${sample.applicationUrl}/moved`);
  await save('must be sent again');
  await fill('Secret header x-key', 'second');
  await fill('Password', 'q');
  await save('Circuit');
  await sample.send('acme', {});
  await until('the event is delivered', () => sample.accepted.includes('/moved {}'));
  assert.deepEqual([sample.latestHeaders['x-key'], sample.latestHeaders.authorization], ['second', `Basic ${btoa('u:q')}`]);

  await open(edit);
  await sample.api('PUT', path, { ...(await settings()), max_per_second: 7 });
  for (let attempt = 0; attempt < 2; attempt++) await Promise.all([page.waitForEvent('load'), save('Somebody else has changed')]);
  assert.equal((await settings()).max_per_second, 7);

  for (const [kind, name, message] of [['route', 'all', 'no routes yet'], ['destination', 'app', 'no destinations'], ['source', 'orders', 'no sources yet']]) {
    await open(`/tenants/acme/${kind}s/${name}/edit`);
    await page.getByText('Delete…').click();
    await press(`Delete the ${kind}`);
    await sees(message);
  }
});

scenario('a route change that leaves events waiting shows a warning', {}, async ({ sample, page, signInAs, open, sees, fill, press }) => {
  await signInAs();
  const edit = async (tenant) => {
    const destination = `tenants/${tenant}/destinations/app`;
    await sample.addTenant(tenant);
    await sample.api('POST', `${destination}/pause`, {});
    await sample.send(tenant, {});
    await until('the event waits', async () => (await sample.api('GET', `${destination}/status`)).backlog_events === 1);
    await open(`/tenants/${tenant}/routes/all/edit`);
  };
  await edit('acme');
  await fill('Source', 'other');
  await press('Save');
  await sees('Nothing has been saved yet');
  assert.match(await page.locator('main').innerText(), /will be parked: .* for acme\/app/);
  await press('Save');
  await sees('Saved, with warnings');

  await edit('globex');
  await page.getByText('Delete…').click();
  await press('Delete the route');
  await sees(/will be parked: .* for globex\/app/);
});

scenario('a route takes several types, and its form decides what becomes of the others', {}, async ({ sample, page, signInAs, open, sees, fill, press }) => {
  const settings = async (path) => (await sample.api('GET', `tenants/acme/${path}`)).settings;
  await sample.addTenant('acme');
  await signInAs();
  await open('/tenants/acme/routes/all/edit');
  await fill('Event type', 'hmac.paid, hmac.sent');
  await press('Save');
  await sees('it is skipped');

  await open('/tenants/acme/routes/all/edit');
  await page.getByLabel('Unmatched types').selectOption('park');
  await press('Save');
  await sees('If none matches, its key is parked');
  assert.deepEqual(await settings('routes/all'), { type: ['hmac.paid', 'hmac.sent'], to: ['app'] });
  assert.deepEqual(await settings('routing'), { unmatched: 'park' });
});

scenario('a filter and a template are tried and set, as is a subscription, and an event is previewed', { statuses: [422] }, async ({ sample, page, signInAs, open, sees, finds, follow, fill, press }) => {
  // Unless the plugin cache has the template engine, the preview compiles it, which takes minutes on a busy machine.
  page.setDefaultTimeout(300_000);
  const [markup, template] = ['</textarea><script>alert(1)</script>', '{\n"text": "Hi {{ body.name }}"\n}'];
  const settings = async (path) => (await sample.api('GET', `tenants/acme/${path}`)).settings;
  const submit = (button) => Promise.all([page.waitForEvent('load'), press(button)]);
  await sample.addTenant('acme');
  await sample.send('acme', { name: markup }, { id: 'first' });
  await signInAs();
  await finds('/tenants/acme/events?state=delivered', 'first');
  await open('/tenants/acme/destinations/app/edit');
  await page.getByText('Template', { exact: true }).click();
  await fill('Body template', template);
  await submit('Try on recent events');
  assert.deepEqual(JSON.parse(await page.locator('#trial pre').innerText()), { text: `Hi ${markup}` });
  assert.equal((await settings('destinations/app')).template, undefined);
  await submit('Save');
  assert.deepEqual((await settings('destinations/app')).template, { body: template });
  await open('/tenants/acme/routes/all/edit');
  for (const [filter, result] of [['body.a && body.b', /column 8.*Use .?and/], ["body.name == 'other'", /^filtered$/], [`body.name == '${markup}'`, /^matched$/]]) {
    await fill('Filter', filter);
    await submit('Try on recent events');
    await sees(result);
  }
  assert.equal(await page.locator('body script').count(), 0);
  assert.equal((await settings('routes/all')).when, undefined);
  await submit('Save');
  await sees(markup);
  await follow('Subscribe to notifications');
  await page.getByLabel('app').check();
  await submit('Add the route');
  assert.deepEqual(await settings('routes/notifications'), { type: 'hookgate.*', to: ['app'] });

  await open('/deliveries/first');
  await follow('Preview');
  await sees('matched');
  assert.deepEqual(JSON.parse(await page.locator('pre').innerText()), { text: `Hi ${markup}` });
  assert.equal(await page.locator('body script').count(), 0);
});

scenario('a tenant is paused, and is deleted only with its name', { statuses: [412, 422] }, async ({ sample, page, signInAs, open, sees, fill, press }) => {
  await sample.addTenant('acme');
  await signInAs();
  await open('/tenants/acme/settings');
  await sample.api('PUT', 'tenants/acme', { state: 'disabled' });
  await press('Pause');
  await sees('Somebody else has changed this tenant');
  await open('/tenants/acme/settings');
  await press('Resume');
  await press('Pause');
  await sees('wait until the tenant is resumed');
  for (const [name, message, state] of [['acne', 'does not match', /paused/], ['acme', 'has been deleted', /delet/]]) {
    await open('/tenants/acme/settings');
    await page.getByText('Delete…').click();
    await page.getByLabel("Enter the tenant's name").fill(name);
    await press('Delete the tenant');
    await sees(message);
    assert.match((await sample.api('GET', 'tenants/acme')).state, state);
  }
});

scenario('plugins are uploaded, offered as providers, rolled back and deleted', { statuses: [422] }, async ({ sample, page, context, signInAs, open, sees, press }) => {
  const upload = async (name, content, message) => {
    await open('/plugins');
    await page.getByLabel('File').setInputFiles({ name, mimeType: 'application/octet-stream', buffer: Buffer.from(content) });
    await press('Upload');
    await sees(message);
  };
  const preset = (version) => `\ufeff${JSON.stringify({ v: 1, name: 'shop', version, of: 'hmac', options: { header: 'X-Signature' }, documentation: 'javascript:alert(1)' })}\r\n`;
  await sample.api('PUT', 'tenants/acme', {});
  await signInAs();
  await upload('Shop.json', preset('1.0.0'), '1.0.0');
  await upload('shop.json', preset('2.0.0'), '2.0.0');
  await press('Use this version');
  await until('the first version is in use', async () => (await sample.api('GET', 'providers/shop')).version === '1.0.0');
  await open('/tenants/acme/new-source?provider=shop');
  assert.equal(await page.locator('a[href^="javascript"]').count(), 0);
  await open('/plugins/shop');
  await page.getByText('Delete…').click();
  await press('Delete the plugin');
  await sees('No plugin has been uploaded');

  await upload('notes.txt', 'neither a plugin nor a preset', /WebAssembly|preset/);
  assert.equal(await page.locator('.notice.bad').count(), 1);
  await upload('github.wasm', readFileSync(join(TARGET, 'plugins/github.wasm')), 'active');

  for (const { name } of (await sample.api('GET', 'providers')).items) {
    assert.equal((await context.request.get(`${sample.origin}/console/tenants/acme/new-source?provider=${name}`)).status(), 200, name);
  }
});

scenario('a plugin that breaks a source is uploaded only on request', { statuses: [409] }, async ({ sample, page, signInAs, open, sees, press }) => {
  const upload = async (version, required, isForced, message) => {
    const buffer = Buffer.from(JSON.stringify({ v: 1, name: 'shop', version, of: 'hmac', options: { header: 'X-Signature' }, required }));
    await open('/plugins');
    await page.getByLabel('File').setInputFiles({ name: 'shop.json', mimeType: 'application/json', buffer });
    await page.getByLabel('Upload it even if').setChecked(isForced);
    await press('Upload');
    await sees(message);
    return (await sample.api('GET', 'plugins/shop')).versions[0].version;
  };
  await sample.api('PUT', 'tenants/acme', {});
  await signInAs();
  await upload('1.0.0', [], false, 'active');
  await sample.api('PUT', 'tenants/acme/sources/shop', { plugin: 'shop', secrets: { secret: [SECRET] }, repeat: 'deliver' });
  assert.equal(await upload('2.0.0', ['id'], false, 'is required by the plugin'), '1.0.0');
  assert.equal(await upload('2.0.0', ['id'], true, 'is required by the plugin'), '2.0.0');
});

scenario('a source gets a suggestion for its longest silence, and then needs attention', {}, async ({ sample, page, signInAs, finds, follow, sees, fill, press }) => {
  await sample.addTenant('acme');
  for (const customer of ['ann', 'bob']) await sample.send('acme', { customer });
  await signInAs();
  await finds('/tenants/acme/sources/orders', 'Suggested: 1h');
  await follow('Edit');
  await page.getByText('Monitoring').click();
  await sees('was under 30 minutes');
  await fill('Silent after', '1s');
  await press('Save');
  await finds('', 'It has accepted no event since');
  await follow('acme/orders');
  await sees('This source is silent');
  await finds('/tenants/acme/sources', 'silent');
});

scenario('a source gets its recovery in the form, and its missed events are counted', {}, async ({ sample, page, signInAs, open, finds, follow, sees, fill, press }) => {
  const missed = { id: 1, guid: 'a', status_code: 401, redelivery: false, delivered_at: new Date(Date.now() - 600_000).toISOString() };
  const github = createServer((request, response) => response.end(JSON.stringify([missed]))).unref();
  await new Promise((resolve) => github.listen(0, '127.0.0.1', resolve));
  await sample.addTenant('acme');
  await signInAs();
  await open('/tenants/acme/new-source?provider=github');
  await fill('Secret', SECRET);
  await page.getByText('Recovery of missed events').click();
  await fill("Token, or the app's private key", SECRET);
  await fill('Webhook', 'repos/acme/shop/hooks/7');
  await fill("Enterprise Server's API", `http://127.0.0.1:${github.address().port}`);
  await page.getByLabel('Allow a private address for that API').check();
  await press('Add the source');
  await finds('/tenants/acme/sources/github', 'Latest scheduled run');
  await press('Count them');
  await finds('/tenants/acme/sources/github', '1 can be recovered');
  await follow('Edit');
  assert.ok(!(await page.content()).includes(SECRET));
  await press('Save');
  await sees('Latest requested run');
  github.close();
});
