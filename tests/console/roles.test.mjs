// Tests the console of a gateway whose worker is another process. It needs an empty database at `POSTGRES_URL`, and a free `QUEUE_PORT`.
import { onboard } from './onboarding.mjs';
import { scenario, until } from './scenario.mjs';

const sections = `database = "main"
[history]
database = "main"
[parking]
database = "main"
[databases.main]
url = "${process.env.POSTGRES_URL}"
[worker]
admin_listen = "127.0.0.1:0"
[queue.listen]
address = "127.0.0.1:${process.env.QUEUE_PORT}"
access_keys.worker = "file:admin.key"
`;

scenario('a tenant is added and a parked key is retried, with separate roles on PostgreSQL', { sections, hasWorker: true }, async (visit) => {
  const { sample, finds, follow, press } = visit;
  await onboard(visit);
  await sample.addTenant('globex');
  sample.respond = () => [422, 'unknown customer'];
  await sample.send('globex', { customer: 'c1' });
  await finds('', 'globex.orders.c1');
  sample.respond = () => [200, 'ok'];
  await follow(/globex\.orders\.c1/);
  await press('Retry');
  await until('the event is delivered', () => sample.accepted.includes('/globex {"customer":"c1"}'));
});
