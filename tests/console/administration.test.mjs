// Tests the pages for tokens, limits, the audit log and portal links, display names, the portal's brand, and the wording of errors.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { GLOBAL, scenario, until } from './scenario.mjs';

const MARKUP = '<script>alert(1)</script>';

scenario('a token is shown once, and stops working when it is revoked', { statuses: [422] }, async ({ sample, page, signInAs, sees, follow, fill, press }) => {
  await sample.api('PUT', 'tenants/acme', {});
  await signInAs();
  await follow('Tokens');
  await follow('Add a token');
  await fill('Name', MARKUP);
  await page.getByLabel('Role').selectOption('tenant');
  await press('Add the token');
  assert.equal(await page.locator('[aria-invalid]').getAttribute('name'), 'tenant');
  await fill('Tenant', 'acme');
  await fill('Expires in', '30M');
  await press('Add the token');
  await sees('M is ambiguous');
  await fill('Expires in', '30m');
  await press('Add the token');
  const secret = await page.locator('#secret').innerText();
  assert.equal((await sample.api('GET', 'whoami', undefined, secret)).tenant, 'acme');

  await follow('Tokens');
  await page.getByText('Revoke…').click();
  assert.ok(!(await page.content()).includes(secret));
  await press('Revoke the token');
  await sees('There are no tokens yet');
  await assert.rejects(sample.api('GET', 'whoami', undefined, secret), /revoked/);
});

scenario('limits are changed, and the audit log has the change', { statuses: [412, 422] }, async ({ sample, page, signInAs, open, sees, text, follow, fill, press }) => {
  await sample.api('PUT', 'tenants/acme', {});
  for (let number = 0; number < 50; number++) await sample.api('PUT', 'tenants/globex', { display_name: `Globex ${number}` });
  await signInAs();
  await open('/tenants/acme/limits');
  await fill('Burst', 'many');
  await press('Save the limits');
  await sees('The value must be a whole number');
  await fill('Burst', '5');
  await press('Save the limits');
  await sees('This field has no effect without “Maximum rate”');
  await fill('Maximum rate', '600/m');
  await Promise.all([page.waitForEvent('load'), press('Save the limits')]);
  assert.deepEqual((await sample.api('GET', 'tenants/acme/limits')).settings, { burst: 5, rate: '600/m' });
  await sample.api('PUT', 'tenants/acme/limits', {});
  await press('Save the limits');
  await sees('Somebody else has changed');

  await open('/audit');
  await follow('Next page');
  await sees('First page');
  await fill('Tenant', ' Acme ');
  await press('Filter');
  await sees('tenants/acme/limits');
  assert.doesNotMatch(await text(), /globex/);
});

scenario('only an admin changes tokens, limits and links, and a tenant sees only its limits', { statuses: [403] }, async ({ sample, page, context, signInAs, open, post }) => {
  await sample.api('PUT', 'tenants/acme', {});
  for (const [settings, visible] of [[{ role: 'viewer' }, ['/limits', '/tokens', '/audit']], [{ role: 'tenant', tenant: 'acme' }, ['/limits']]]) {
    const { secret, token } = await sample.api('POST', 'tokens', { name: 'visitor', ...settings });
    await context.clearCookies();
    await signInAs(secret);
    for (const path of ['/limits', '/tokens', '/audit', '/new-token', '/portal-links']) {
      const isVisible = visible.includes(path);
      assert.equal((await open(`/tenants/acme${path}`)).status(), isVisible ? 200 : 403, path);
      assert.equal(await page.locator(`nav a[href$="${path}"]`).count(), Number(isVisible), path);
      assert.equal(await page.locator('main form[method="post"]').count(), 0, path);
    }
    for (const [path, form] of [['/limits', { burst: '1' }], ['/tokens', { id: token.id }], ['/new-token', { name: 'x' }], ['/portal-links', { user: 'x' }], ['/portal-links', { action: 'end' }], ['/settings', { action: 'rename' }]]) {
      assert.equal(await post(`/tenants/acme${path}`, form), 403, path);
    }
  }
});

scenario('an invalid name points to the display name, which lists and headers show', { statuses: [422] }, async ({ page, signInAs, open, sees, fill, press }) => {
  await signInAs();
  for (const name of ['Acme Corp', 'cus_123']) {
    await open('/new-tenant');
    await fill('Name', name);
    await press('Add the tenant');
    await sees('in “Display name”');
    assert.equal(await page.locator('[aria-invalid]').getAttribute('name'), 'name');
  }
  await fill('Name', 'acme');
  await fill('Display name', 'Acme Corp');
  await press('Add the tenant');
  await page.locator('.scope').getByText('Acme Corp').waitFor();
  await open('/tenants/acme/settings');
  await fill('Display name', MARKUP);
  await press('Save');
  await page.locator('.scope').getByText(MARKUP).waitFor();
  await open('/tenants');
  await sees(MARKUP);
});

scenario('a link from the console opens a portal with the brand of the platform, until its sessions are ended', {}, async ({ sample, page, context, signInAs, open, sees, press }) => {
  await sample.api('PUT', 'tenants/acme', { display_name: 'Acme Corp' });
  const [file, logo] = [join(sample.directory, 'hookgate.toml'), `${sample.origin}/console/assets/logo`];
  writeFileSync(file, readFileSync(file, 'utf8').replace('[api]', '[api]\nportal_name = "Shop Cloud"\nportal_logo = "logo.svg"'));
  for (const width of [10, 20]) {
    writeFileSync(join(sample.directory, 'logo.svg'), `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="10">${MARKUP}</svg>`);
    await until('the logo is reloaded', async () => (await (await fetch(logo)).text()).includes(`width="${width}"`));
  }
  assert.match((await fetch(logo)).headers.get('content-security-policy'), /^default-src 'none';.* sandbox$/);

  await signInAs();
  await open('/tenants/acme/portal-links');
  assert.equal(await page.title(), 'Portal links · Hookgate');
  await press('Create a link');
  const [url, admin] = [await page.locator('#secret').innerText(), await context.cookies()];
  await page.goto(url);
  await press('Open the portal');
  await page.waitForURL('**/console/tenants/acme');
  assert.equal(await page.title(), 'Overview · Shop Cloud');
  assert.match(await page.locator('.sidebar').innerText(), /^Shop Cloud\s+Acme Corp/);
  assert.equal(await page.locator('.brand img').evaluate((image) => image.naturalWidth), 20);

  const portal = await context.cookies();
  await context.addCookies(admin);
  await open('/tenants/acme/portal-links');
  await page.getByText('End all sessions…').click();
  await press('End the sessions');
  await sees('have ended');
  await context.addCookies(portal);
  await open('/tenants/acme');
  assert.equal(await page.title(), 'Sign in · Shop Cloud');
});

scenario('errors and warnings name fields, and have no TOML, flag or backtick', { statuses: [422] }, async ({ sample, context, page, signInAs }) => {
  await sample.api('PUT', 'tenants/acme', {});
  await signInAs();
  const source = { provider: 'hmac', 'options.header': 'X-Signature', 'secrets.secret': 'the secret of the provider' };
  const url = 'https://app.example.com/';
  for (const [path, form, expected] of [
    ['new-destination', { name: 'a', url: sample.applicationUrl }, /turn on “Allow a loopback or private address”/i],
    ['new-destination', { name: 'b', url, retry_statuses: '409', park_statuses: '409' }, /“Statuses to retry”/],
    ['new-destination', { name: 'c', url, retry_statuses: '200' }, /404, 409 or 3xx/],
    ['new-route', { name: 'd' }, /drop the events/],
    ['new-source', { ...source, name: 'e', 'options.header': '' }, /This field is required/],
    ['new-source', { ...source, name: 'f' }, /or choose a value for “Equal deliveries”/],
  ]) {
    const response = await context.request.post(`${sample.origin}/console/tenants/acme/${path}`, { form, headers: { origin: sample.origin } });
    const read = (html) => [...new DOMParser().parseFromString(html, 'text/html').querySelectorAll('.notice, .error')].map((element) => element.textContent).join('\n');
    const messages = await page.evaluate(read, await response.text());
    assert.match(messages, expected);
    assert.doesNotMatch(messages, /`| = | --|\[[[a-z]/);
  }
});

scenario('an unbound account is bound, and its earlier events are replayed to the tenant', { statuses: [404] }, async ({ sample, page, signInAs, finds, open, sees, text, follow, press }) => {
  for (const name of ['platform', 'acme']) await sample.addTenant(name);
  await sample.share('platform');
  await sample.send('platform', { customer: 'ann', shop: MARKUP });
  await signInAs();
  await finds('/accounts', MARKUP);
  const bindTo = async (tenant) => {
    await page.getByLabel('Tenant for the account').fill(tenant);
    await press('Bind');
  };
  await bindTo('acne');
  await sees('no such tenant');
  await bindTo('acme');
  await press('Replay 1 event');
  await page.waitForURL(/tenants\/acme\/replays\//);
  await finds('/tenants/acme/replays', 'completed');
  await open('/tenants/acme/sources');
  await sees('platform_orders');
  await follow(MARKUP);
  await sees('hmac.order.created');
  await open('/accounts');
  await sees('There are no unbound accounts');

  await open('/tenants/acme/accounts');
  await page.getByText('Unbind…').click();
  await press('Unbind the account');
  await sees('No account is bound');
  await open('/tenants/acme/sources');
  assert.doesNotMatch(await text(), /Shared sources/);
});

scenario('the parked keys and the events of a shared source are retried and replayed for all its tenants', { sections: GLOBAL }, async ({ sample, page, signInAs, open, finds, sees, follow, press }) => {
  await sample.addTenant('platform');
  await sample.share('platform');
  await sample.api('PUT', 'tenants/acme', {});
  await sample.api('PUT', 'tenants/acme/accounts/platform/orders/bound', {});
  sample.respond = () => [422, 'out of stock'];
  for (const shop of ['bound', 'unbound']) await sample.send('platform', { customer: shop, shop });
  await until('both keys are parked', async () => (await sample.api('GET', 'events?state=parked&destination=archive')).items.length === 2);
  await signInAs();
  await open('/parked?source=platform/orders');
  await sees('acme/platform_orders');
  sample.respond = () => [200, 'ok'];
  await page.getByText('Retry all…').click();
  await press('Retry all keys');
  await until('both events are delivered', async () => (await sample.api('GET', 'events?state=delivered&destination=archive')).items.length === 2);

  await open('/events?source=platform/orders');
  await follow('Replay these…');
  await page.getByRole('button', { name: /^Replay / }).click();
  await page.waitForURL(/console\/replays\/\d+/);
  await finds('/replays', 'completed');
});
