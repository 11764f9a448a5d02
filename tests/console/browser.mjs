// Starts Chromium, and signs in to the console.
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';

import { TARGET } from './sample.mjs';

export const requireTool = createRequire(join(TARGET, 'console/'));

/** Starts the browser that `CHROMIUM` names, or else one on the path. The headless shell takes much less CPU time. */
export function launch() {
  const find = (name) => process.env.PATH.split(delimiter).map((directory) => join(directory, name)).find(existsSync);
  const executablePath = process.env.CHROMIUM ?? find('chromium-headless-shell') ?? find('chromium');
  if (!executablePath) throw new Error('Chromium is not installed: run `make backends`, or set CHROMIUM');
  return requireTool('playwright-core').chromium.launch({ executablePath });
}

export async function signIn(page, token) {
  await page.getByLabel('Token').fill(token);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
}
