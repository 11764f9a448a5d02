// Checks every page with axe-core. With `SCREENSHOTS=DIRECTORY`, it also saves a picture of each.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { requireTool } from './browser.mjs';
import { scenario } from './scenario.mjs';

const AXE = readFileSync(requireTool.resolve('axe-core/axe.min.js'), 'utf8');

scenario('no page has a serious accessibility violation, in either theme or on a phone', {}, async ({ sample, page, signInAs, open, finds }) => {
  const check = async (path) => {
    assert.equal((await open(path)).status(), 200, path);
    await page.evaluate(AXE);
    for (const [colorScheme, width] of [['light', 1280], ['dark', 375]]) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 800 });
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
  await check('/tenants/acme/portal');
  await signInAs();
  await finds('', 'initech/app');
  const [{ delivery, tenant }] = (await sample.api('GET', 'events?state=parked')).items;
  sample.respond = () => [422, 'rejected'];
  const replay = await sample.api('POST', 'tenants/acme/replays', { filter: {} });
  await finds('/tenants/acme/replays', 'failed');
  await sample.api('PUT', 'tenants/new', {});
  await sample.api('PUT', 'plugins/shop', { v: 1, name: 'shop', version: '1', of: 'hmac', options: { header: 'X-Signature' } });
  await sample.api('PUT', 'tenants/acme/destinations/signed', { url: 'https://example.com/', secrets: [`whsec_${btoa('a key of thirty-two bytes length')}`], secret_headers: { 'x-key': 'k' } });
  const forms = ['/new-source?search=s', '/new-source?provider=stripe', '/sources/orders/edit', '/sources/orders/rotate?secret=secret', '/destinations/signed/edit', '/routes/all/edit', '/new-destination?kind=kafka', '/new-route?kind=notifications'];
  for (const path of ['/new-tenant', '/tenants/new', '/plugins', '/plugins/shop', ...forms.map((path) => `/tenants/acme${path}`)]) await check(path);
  const ofTenant = ['/sources', '/sources/orders', '/routes', '/settings', '/destinations/app', '/parked/key?key=acme.orders.cus_refund', '/parked/retry', '/replays', '/replays/new', `/replays/${replay.id}`];
  for (const path of ['', '/tenants', '/events?since=2020-01-01T00:00', '/rejections', '/destinations', '/parked', `/deliveries/${delivery}`, `/tenants/${tenant}/deliveries/${delivery}/preview`]) await check(path);
  await sample.api('POST', 'tokens', { name: 'support', role: 'viewer' });
  for (const path of ['/tokens', '/new-token', '/audit', '/tenants/acme/limits', '/tenants/acme/portal-links']) await check(path);
  for (const path of ofTenant) await check(`/tenants/acme${path}`);
  await sample.addTenant('platform');
  await sample.share('platform');
  for (const shop of ['one.example.com', 'two.example.com']) await sample.send('platform', { shop });
  await finds('/accounts', 'two.example.com');
  await sample.api('PUT', 'tenants/acme/accounts/platform/orders/one.example.com');
  for (const path of ['/accounts', '/tenants/acme/accounts', '/tenants/acme/accounts/replay?source=platform/orders&account=one.example.com']) await check(path);
});
