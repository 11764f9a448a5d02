// Tests the console of two processes on PostgreSQL, behind a TLS proxy. It needs a database at `FLEET_URL`.
import assert from 'node:assert/strict';

import { onboard } from './onboarding.mjs';
import { scenario, until } from './scenario.mjs';

assert.ok(process.env.FLEET_URL, 'set FLEET_URL');

/** Checks that the page has this title whichever process serves it. */
async function assertTitleEverywhere({ page, open }, path, title) {
  for (let attempt = 0; attempt < 4; attempt++) {
    const response = await page.request.get(new URL(`/console${path}`, page.url()).href);
    assert.match(await response.text(), new RegExp(`<title>${title} `));
  }
  await open(path);
}

async function openPortal({ page, open, press }) {
  await open('/tenants/acme/portal-links');
  await press('Create a link');
  const url = await page.locator('#secret').innerText();
  await page.goto(url);
  await press('Open the portal');
  await page.waitForURL('**/console/tenants/acme');
  return url;
}

scenario('a tenant is set up while the proxy alternates between the processes', {}, onboard);

scenario('revoking a token ends its session in every process', {}, async (visit) => {
  const { sample, page, context, signInAs, open, press, sees } = visit;
  const { secret } = await sample.api('POST', 'tokens', { name: 'Support', role: 'viewer' });
  await signInAs(secret);
  await assertTitleEverywhere(visit, '/tenants', 'Tenants');
  const viewer = await context.cookies();
  assert.ok(viewer.length > 0 && viewer.every((cookie) => cookie.secure && cookie.httpOnly));
  await context.clearCookies();
  await signInAs();
  await open('/tokens');
  await page.getByText('Revoke…').click();
  await press('Revoke the token');
  await sees('There are no tokens yet');
  await context.addCookies(viewer);
  await assertTitleEverywhere(visit, '/tenants', 'Sign in');
});

scenario('a portal link works once, and its session ends with the tenant', { statuses: [403] }, async (visit) => {
  const { sample, page, context, signInAs, open, press, sees, finds } = visit;
  await sample.addTenant('acme');
  await sample.send('acme', { customer: 'c' }, { id: 'evt_first' });
  await until('the event is delivered', () => sample.accepted.length === 1);
  await signInAs();
  const admin = await context.cookies();
  const url = await openPortal(visit);
  assert.ok(url.startsWith(`${sample.origin}/`));
  await finds('/tenants/acme/events', 'evt_first');
  await assertTitleEverywhere(visit, '/tenants/acme', 'Overview');
  const portal = await context.cookies();

  await context.clearCookies();
  await page.goto(url);
  await press('Open the portal');
  await sees('has been used');

  await context.addCookies(admin);
  await open('/tenants/acme/settings');
  await page.getByText('Delete…').click();
  await page.getByLabel("Enter the tenant's name").fill('acme');
  await press('Delete the tenant');
  await sees('has been deleted');
  await assertTitleEverywhere(visit, '/tenants/acme/sources', 'Deleted tenant');
  await until('the events are erased', async () => (await sample.api('GET', 'events')).items.length === 0);
  await context.addCookies(portal);
  await assertTitleEverywhere(visit, '/tenants/acme', 'Sign in');
});
