// Defines tests that run in Chromium. Each test also fails if the browser logs an error, or a request leaves the origin.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { launch, signIn } from './browser.mjs';
import { Sample } from './sample.mjs';

/** The sections that send all events to the global destination `archive`. */
export const GLOBAL = '[history]\n[destinations.archive]\nurl = "$APPLICATION/archive"\nallow_private = true\n[[routes]]\nto = ["archive"]\n';

const TIMEOUT = 60_000;
const browser = await launch();
after(() => browser.close());

export async function until(what, condition) {
  for (const end = Date.now() + TIMEOUT; !(await condition()); await sleep(200)) assert.ok(Date.now() < end, `timed out: ${what}`);
}

/** Defines a test with a gateway of its own. `statuses` are the error statuses that its pages may have. */
export function scenario(name, { sections, hasWorker, statuses = [] }, run) {
  test(name, async () => {
    const [sample, context, faults] = [new Sample(), await browser.newContext({ ignoreHTTPSErrors: true }), []];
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
      fill: (label, text) => page.getByLabel(label, { exact: true }).fill(text),
      /** Submits a form as a page of the console would, and returns the status. */
      post: async (path, form, origin = sample.origin) => (await context.request.post(`${sample.origin}/console${path}`, { form, headers: { origin }, maxRedirects: 0 })).status(),
      /** Loads a page until it has the text, because records reach the history a moment later. */
      finds: (path, text) => until(`${path} shows ${text}`, async () => (await visit.open(path)) && (await visit.text()).includes(text)),
      async signInAs(token = sample.token) {
        await visit.open('');
        await signIn(page, token);
      },
    };
    try {
      await sample.start(sections, hasWorker);
      if (sections !== '') await until('the history exists', () => sample.api('GET', 'events').catch(() => false));
      await run({ sample, page, context, ...visit });
      assert.deepEqual(faults, []);
    } catch (error) {
      // A timeout names only the text that is missing.
      const text = await page.locator('main').innerText({ timeout: 1000 }).catch(() => '');
      throw new Error(`${page.url()} shows:\n${text.slice(0, 500)}`, { cause: error });
    } finally {
      await context.close();
      await sample.stop();
    }
  });
}
