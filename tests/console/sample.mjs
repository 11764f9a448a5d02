// Runs a gateway in a temporary directory, with sample tenants and an application for their events.
import { execFileSync, spawn } from 'node:child_process';
import { createHmac, randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

import { fleetSections, startProxy } from './fleet.mjs';

export const TARGET = resolve(fileURLToPath(new URL('../..', import.meta.url)), process.env.CARGO_TARGET_DIR ?? 'target');

const PROGRAM = join(TARGET, 'debug/hookgate');
const SECRET = 'the secret of the sample provider';
const TENANTS = ['acme', 'globex', 'initech'];
const TYPES = ['order.created', 'order.paid', 'order.shipped', 'refund.created'];

const CONFIGURATION = `
server = { listen = "127.0.0.1:0", drain_delay = "0s" }
admin.listen = "127.0.0.1:0"
retry = { first = "100ms", most = "2s" }
[api]
listen = "127.0.0.1:0"
admin_token = "file:admin.key"
encryption_keys = ["file:encryption.key"]
`;

const address = (line, name) => line.match(`${name} +(http://[0-9.:]+)`)[1];

export class Sample {
  token = randomBytes(24).toString('hex');
  directory = mkdtempSync(join(tmpdir(), 'hookgate-console-'));
  /** The requests that the application has accepted, as `PATH BODY`. Only the latest are kept. */
  accepted = [];
  /** The headers of the application's latest request. */
  latestHeaders = {};
  /** Returns the status, the body and any headers of the application's response. */
  respond = () => [200, 'ok'];
  #orders = 1000;
  #processes = [];

  /**
   * `sections` is appended to the configuration, which ends with `[api]`. With `hasWorker`, another process delivers the events.
   * If `FLEET_URL` names a database, two processes share it, and the browser reaches them through a proxy.
   */
  async start(sections = '[history]', hasWorker = false) {
    this.application = createServer((request, response) => {
      const chunks = [];
      request.on('data', (chunk) => chunks.push(chunk)).on('end', () => {
        const body = Buffer.concat(chunks).toString();
        const [status, text, headers] = this.respond(request.url, body);
        this.latestHeaders = request.headers;
        if (status === 200) this.accepted = [...this.accepted.slice(-999), `${request.url} ${body}`];
        response.writeHead(status, headers).end(text);
      });
    });
    await once(this.application.listen(0, '127.0.0.1'), 'listening');
    this.applicationUrl = `http://127.0.0.1:${this.application.address().port}`;
    const [fleetUrl, upstreams] = [process.env.FLEET_URL, []];
    if (fleetUrl) {
      this.proxy = await startProxy(upstreams);
      this.origin = `https://127.0.0.1:${this.proxy.address().port}`;
      sections = fleetSections(sections, fleetUrl, this.origin);
    }
    const configuration = CONFIGURATION + sections.replaceAll('$APPLICATION', this.applicationUrl);
    for (const [name, text] of [['hookgate.toml', configuration], ['admin.key', this.token], ['encryption.key', randomBytes(32).toString('hex')]]) {
      writeFileSync(join(this.directory, name), text, { mode: 0o600 });
    }
    if (hasWorker || fleetUrl) execFileSync(PROGRAM, ['migrate'], { cwd: this.directory });
    if (fleetUrl) {
      this.otherDirectory = `${this.directory}-other`;
      cpSync(this.directory, this.otherDirectory, { recursive: true });
      upstreams.push(address(await this.#serve('all', this.otherDirectory), 'api'));
    }
    const line = await this.#serve(hasWorker ? 'gateway' : 'all');
    if (hasWorker) await this.#serve('worker');
    [this.ingress, this.apiOrigin] = [address(line, 'deliveries'), address(line, 'api')];
    upstreams.push(this.apiOrigin);
    this.origin ??= this.apiOrigin;
    return this;
  }

  /** Starts a process, and returns the line with its addresses. */
  async #serve(role, cwd = this.directory) {
    const log = join(cwd, `${role}.log`);
    const child = spawn(PROGRAM, ['serve', '--role', role], { cwd, stdio: ['ignore', 'pipe', openSync(log, 'w')] });
    const exited = once(child, 'exit');
    this.#processes.push([child, exited]);
    const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), exited]);
    if (typeof line !== 'string') throw new Error(`Hookgate did not start:\n${readFileSync(log)}`);
    return line;
  }

  async stop() {
    for (const [child, exited] of this.#processes) {
      child.kill('SIGKILL');
      await exited;
    }
    this.application.close().closeAllConnections();
    this.proxy?.close().closeAllConnections();
    for (const directory of [this.directory, this.otherDirectory].filter(Boolean)) rmSync(directory, { recursive: true, force: true });
  }

  async api(method, path, body, token = this.token) {
    const response = await fetch(`${this.apiOrigin}/api/v1/${path}`, { method, headers: { authorization: `Bearer ${token}` }, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return text && JSON.parse(text);
  }

  /** Creates a tenant whose source `orders` is routed to its destination `app`. */
  async addTenant(name) {
    const options = { header: 'X-Signature', id: 'header:X-Event-Id', type: 'header:X-Event-Type', ordering_key: 'json:/customer' };
    await this.api('PUT', `tenants/${name}`, {});
    await this.api('PUT', `tenants/${name}/destinations/app`, { url: `${this.applicationUrl}/${name}`, allow_private: true });
    await this.api('PUT', `tenants/${name}/routes/all`, { to: ['app'] });
    await this.api('PUT', `tenants/${name}/sources/orders`, { plugin: 'hmac', secrets: { secret: [SECRET] }, options });
  }

  /** Shares a tenant's source `orders`, whose events have their account in `shop`. */
  async share(name) {
    const { settings } = await this.api('GET', `tenants/${name}/sources/orders`);
    await this.api('PUT', `tenants/${name}/sources/orders`, { ...settings, account: 'json:/shop' });
  }

  /** Sends a delivery, and returns its status and its id. */
  async send(tenant, body, { id = `evt_${randomUUID().slice(-12)}`, type = TYPES[0], hash = 'sha256', headers } = {}) {
    const bytes = body instanceof Buffer ? body : JSON.stringify(body);
    const signature = createHmac(hash, SECRET).update(bytes).digest('hex');
    const all = { 'content-type': 'application/json', 'x-signature': signature, 'x-event-id': id, 'x-event-type': type, ...headers };
    const response = await fetch(`${this.ingress}/in/${tenant}/orders`, { method: 'POST', headers: all, body: bytes });
    await response.arrayBuffer();
    return { status: response.status, delivery: response.headers.get('hookgate-delivery') };
  }

  /** Adds four tenants. One has a parked key, one a destination that is down, and one a source that rejects deliveries. */
  async populate() {
    for (const name of [...TENANTS, 'umbrella']) await this.addTenant(name);
    this.respond = (path, body) => {
      if (path === '/initech') return [503, 'upstream connect error'];
      return body.includes('"XXX"') ? [422, '{"error":"unknown currency XXX"}'] : [200, 'ok'];
    };
    for (const currency of ['XXX', 'EUR']) await this.send('acme', { order: this.#orders++, customer: 'cus_refund', currency, total: 4200 }, { type: 'refund.created' });
    await this.send('umbrella', { order: this.#orders++ }, { hash: 'sha1' });
  }

  /** Sends the next event of the sample traffic. Some are repeated, and some are signed wrongly. */
  async sendNext() {
    const order = this.#orders++;
    const body = { order, customer: `cus_${100 + (order % 37)}`, currency: 'EUR', total: 990 + ((order * 731) % 20000), items: [{ sku: `SKU-${order % 91}`, quantity: 1 + (order % 3) }] };
    const [tenant, options] = [TENANTS[order % 20 === 0 ? 2 : Number(order % 3 === 0)], { id: `evt_${order}`, type: TYPES[order % 7 % 4] }];
    await this.send(tenant, body, options);
    if (order % 11 === 0) await this.send(tenant, body, options);
    if (order % 23 === 0) await this.send('umbrella', body, { hash: 'sha1' });
  }
}
