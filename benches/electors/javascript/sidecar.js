// A sidecar on the election of `etcd3`, the most used etcd client for Node.js. Its flags and what it prints are those of the
// Go electors.
'use strict';

const fs = require('node:fs');
const http = require('node:http');
const { parseArgs } = require('node:util');
const { Etcd3 } = require('etcd3');

const { values: flags } = parseArgs({
  options: {
    identity: { type: 'string' },
    key: { type: 'string' },
    endpoints: { type: 'string' },
    ttl: { type: 'string', default: '15' },
    ca: { type: 'string' },
    cert: { type: 'string' },
    'key-file': { type: 'string' },
    http: { type: 'string', default: '127.0.0.1:0' },
  },
});

let leading = false;

const server = http.createServer((request, response) => {
  const body = JSON.stringify({ identity: flags.identity, leading });
  response.writeHead(leading ? 200 : 503, {
    'Content-Type': 'application/json',
    'Content-Length': Buffer.byteLength(body),
    'Cache-Control': 'no-store',
  });
  response.end(body);
});
// As long as a poller may pause; the default closes after 5 s.
server.keepAliveTimeout = 60_000;

const [host, port] = flags.http.split(':');
server.listen(Number(port), host, () => console.log(`http ${host}:${server.address().port}`));

const credentials = flags.ca && {
  rootCertificate: fs.readFileSync(flags.ca),
  certChain: fs.readFileSync(flags.cert),
  privateKey: fs.readFileSync(flags['key-file']),
};
const client = new Etcd3({ hosts: flags.endpoints.split(','), credentials });
const campaign = client.election(flags.key, Number(flags.ttl)).campaign(flags.identity);
campaign.on('elected', () => {
  leading = true;
});
campaign.on('error', (error) => {
  console.error(error);
  process.exit(1);
});

async function stop() {
  leading = false;
  await campaign.resign();
  process.exit(0);
}
process.on('SIGTERM', stop);
process.on('SIGINT', stop);
