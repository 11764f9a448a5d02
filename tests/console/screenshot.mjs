// Takes the README's screenshot: `node tests/console/screenshot.mjs [MINUTES]`. The charts show that much real traffic.
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

import { launch, signIn } from './browser.mjs';
import { Sample } from './sample.mjs';

const minutes = Number(process.argv[2] ?? 60);
const sample = await new Sample().start();
try {
  await sample.populate();
  for (let minute = 1; minute <= minutes; minute++) {
    for (const end = Date.now() + 60_000; Date.now() < end; await sleep(400 + 300 * Math.sin(Date.now() / 100_000))) await sample.sendNext();
    console.log(`${minute} of ${minutes} minutes of traffic`);
  }
  const browser = await launch();
  const page = await browser.newPage({ viewport: { width: 1280, height: 880 } });
  await page.goto(sample.origin);
  await signIn(page, sample.token);
  await page.screenshot({ path: fileURLToPath(new URL('../../docs/images/console.png', import.meta.url)) });
  await browser.close();
} finally {
  await sample.stop();
}
