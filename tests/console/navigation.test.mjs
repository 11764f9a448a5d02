// Tests that reloading repeats no change, that typed input is kept, and that a page is live or shows its time.
import assert from 'node:assert/strict';

import { signIn } from './browser.mjs';
import { scenario, until } from './scenario.mjs';

const FILTER = "body.total > 100 &&\nbody.note == '<b>'";

scenario('reloading repeats no change, and shows a secret only once', { statuses: [422] }, async ({ sample, page, signInAs, open, sees, fill, press, text }) => {
  await sample.addTenant('acme');
  await signInAs();
  const posts = [];
  page.on('request', (request) => request.method() === 'POST' && posts.push(request.url()));
  await open('/tenants/acme/new-token');
  await fill('Name', 'deploy');
  await press('Add the token');
  const secret = await page.locator('#secret').innerText();
  await page.reload();
  assert.ok(!(await text()).includes(secret));
  assert.equal((await sample.api('GET', 'tokens')).items.length, 1);

  await open('/tenants/acme/routes/all/edit');
  await fill('Filter', 'body.total >');
  await press('Save');
  await page.locator('[aria-invalid]').waitFor();
  await page.reload();
  assert.equal(await page.getByLabel('Filter').inputValue(), 'body.total >');
  await fill('Filter', '');
  await fill('Event type', 'hmac.*, stripe.*');
  await press('Save');
  await sees('Saved, with warnings');
  await page.reload();
  assert.doesNotMatch(await text(), /Somebody else|Saved/);
  assert.match(await text(), /As of \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC/);
  assert.equal(posts.length, 3);
});

scenario('input outlasts Back and the end of the session', { statuses: [403] }, async ({ sample, page, context, signInAs, open, sees, follow, fill, press }) => {
  await sample.addTenant('acme');
  await signInAs();
  await open('/tenants/acme/routes/all/edit');
  await fill('Filter', FILTER);
  await follow('Events');
  await page.waitForURL('**/events');
  await page.goBack();
  assert.equal(await page.getByLabel('Filter').inputValue(), FILTER);
  await open('/tenants/acme/routes');
  await open('/tenants/acme/routes/all/edit');
  assert.equal(await page.getByLabel('Filter').inputValue(), '');

  await fill('Filter', 'body.total > 100');
  await context.clearCookies();
  await press('Save');
  await sees('Your session has ended');
  await fill('Token', 'a wrong token');
  await press('Sign in');
  await sees('The token is unknown');
  await signIn(page, sample.token);
  await sees('Saved');
  assert.equal((await sample.api('GET', 'tenants/acme/routes/all')).settings.when, 'body.total > 100');
});

scenario("a portal's link works after a reload or a failed link, and a disabled tenant's user can sign out", { statuses: [403] }, async ({ sample, page, open, sees, press }) => {
  await sample.api('PUT', 'tenants/acme', {});
  const newLink = async () => (await sample.api('POST', 'tenants/acme/portal-links', {})).url;
  const first = await newLink();
  await page.goto(first);
  await page.reload();
  await press('Open the portal');
  await page.waitForURL('**/console/tenants/acme');

  await page.goto(first);
  await press('Open the portal');
  await page.locator('.notice.bad').waitFor();
  await page.goto(await newLink());
  await press('Open the portal');
  await page.waitForURL('**/console/tenants/acme');

  await sample.api('PUT', 'tenants/acme', { state: 'disabled' });
  await open('/tenants/acme');
  await press('Sign out');
  await sees('Token');
});

scenario('the list of replays and a cancelled replay follow the attempts', {}, async ({ sample, page, signInAs, open, sees }) => {
  await sample.addTenant('acme');
  await sample.send('acme', { customer: 'c' });
  await until('the event is delivered', async () => (await sample.api('GET', 'tenants/acme/events?state=delivered')).items.length === 1);
  await signInAs();
  await sample.api('POST', 'tenants/acme/destinations/app/pause');
  const { id } = await sample.api('POST', 'tenants/acme/replays', { filter: {}, to: 'app' });
  await open('/tenants/acme/replays');
  const shownAt = await page.locator('#shown-at').innerText();
  await sample.api('POST', `tenants/acme/replays/${id}/cancel`);
  await sees('cancelled');
  assert.notEqual(await page.locator('#shown-at').innerText(), shownAt);

  await open(`/tenants/acme/replays/${id}`);
  await until('the page has the final counts', async () => (await page.locator('[data-refresh]').count()) === 0);
  assert.ok((await sample.api('GET', `tenants/acme/replays/${id}`)).finished_at);
});
