// Tests moving a tenant to a separate queue. It needs an SQS endpoint at `SQS_URL` that has `events.fifo` and `large.fifo`.
import { scenario } from './scenario.mjs';

const at = process.env.SQS_URL;
const sections = `[history]
[parking]
path = "parking"
[aws]
region = "eu-central-1"
endpoint = "${at}"
[queue]
kind = "sqs"
sqs.url = "${at}/000000000000/events.fifo"
sqs.separate.large.url = "${at}/000000000000/large.fifo"
`;

scenario('an admin moves a tenant to a separate queue', { sections }, async ({ sample, signInAs, finds, sees, page, press }) => {
  await sample.addTenant('acme');
  await signInAs();
  await finds('/tenants/acme/settings', 'The tenant uses the shared queue.');
  await page.getByText('Move to the queue large').click();
  await press('Move the tenant');
  await sees('The tenant is moving to the queue large.');
});
