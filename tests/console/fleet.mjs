// Provides what turns a sample into a fleet: stores in PostgreSQL, and a TLS proxy in front of the consoles.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { request as forward } from 'node:http';
import { createServer } from 'node:https';

/** Moves all stores into a new schema of the database at `url`. `sections` continue `[api]`. */
export const fleetSections = (sections, url, origin) => `database = "main"
console_url = "${origin}"
${sections.replace('[history]', '[history]\ndatabase = "main"')}
[databases.main]
url = "${url}"
schema = "console_${randomBytes(6).toString('hex')}"
[store]
kind = "postgres"
database = "main"
[queue]
kind = "postgres"
database = "main"
`;

/** Starts a proxy that sends each request to the next of `upstreams`, which may be filled in later. */
export async function startProxy(upstreams) {
  const options = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=proxy -keyout -'.split(' ');
  const pem = execFileSync('openssl', options, { stdio: ['ignore', 'pipe', 'ignore'] });
  let requests = 0;
  const proxy = createServer({ key: pem, cert: pem }, (request, response) => {
    // As nginx does by default, the proxy replaces `Host`.
    const { host, ...headers } = request.headers;
    const upstream = forward(upstreams[requests++ % upstreams.length] + request.url, { method: request.method, headers }, (reply) => {
      reply.pipe(response.writeHead(reply.statusCode, reply.headers));
    });
    request.pipe(upstream).on('error', () => response.destroy());
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return proxy;
}
