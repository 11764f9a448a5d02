// `make console`: serves the console with sample tenants and live traffic, until it is interrupted.
import { setTimeout as sleep } from 'node:timers/promises';

import { Sample } from './sample.mjs';

const sample = new Sample();
let isRunning = true;
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => (isRunning = false));
try {
  await sample.start();
  await sample.populate();
  const portal = await sample.api('POST', 'tenants/acme/portal-links', { expires_in: '24h' });
  console.log(`Sign in at ${sample.origin}/console/sign-in#token=${sample.token}\n\nOr open the portal of one tenant: ${portal.url}\n\nCtrl-C stops the gateway and removes its data.`);
  while (isRunning) {
    await sample.sendNext();
    await sleep(400 + 300 * Math.sin(Date.now() / 100_000));
  }
} catch (error) {
  // Ctrl-C also reaches the gateway, so the last request may fail.
  if (isRunning) throw error;
} finally {
  await sample.stop();
}
