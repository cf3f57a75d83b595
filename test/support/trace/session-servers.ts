// The servers of session-cases.ts, and traffic in the background. All end with the test.
import { chmodSync, writeFileSync } from 'node:fs'
import { onTestFinished } from 'vitest'
import { AS_POSTGRES, postgresProgram } from '../../../src/bench/applications/postgres.ts'
import { run } from '../../../src/host/command.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { startServerProgram } from '../../../src/learn/lab/responders.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { outputOn } from '../lab/lab-under-test.ts'
import { ROOT } from '../rules/source-tree.ts'

export const SERVER_POD = 'pod2.1'
/** Has only the servers of session-backend.mjs, on the node of the client. */
export const NEIGHBOUR_POD = 'pod1.2'
export const SESSION_PROGRAMS = [
  'curl',
  'logger',
  'nginx',
  'wrk',
  'redis-server',
  'redis-cli',
  'psql',
  postgresProgram('postgres'),
]
export const PORTS = {
  dns: 53,
  nginx: 443,
  http: 8080,
  https: 8443,
  redis: 6379,
  frozenRedis: 6380,
  postgres: 5432,
  sink: 514,
  greeter: 25,
  lateGreeter: 26,
  muteGreeter: 27,
  pinger: 28,
}

const NGINX_CONFIG = `
  daemon off; master_process off; pid nginx.pid; error_log stderr notice; events {}
  http {
    ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temp;`).join(' ')}
    access_log off; proxy_buffering off;
    ssl_certificate cert.pem; ssl_certificate_key key.pem; ssl_protocols TLSv1.2 TLSv1.3;
    server { listen [::]:${PORTS.nginx} ssl http2 ipv6only=off; location / { proxy_pass http://127.0.0.1:${PORTS.http}; } }
    server { listen 80; keepalive_requests 10; return 200; }
  }`

async function startIn(lab: Lab, pod: string, ready: string, argv: readonly (string | number)[]): Promise<void> {
  const server = { argv: () => argv, ready, endSignal: argv[0] === AS_POSTGRES[0] ? 'SIGQUIT' : 'SIGKILL' } as const
  const end = await startServerProgram(server, lab.endpoint(pod))
  onTestFinished(async () => void (await end()))
}

export async function startSessionServers(lab: Lab): Promise<void> {
  const directory = temporaryDirectory()
  const key = `${directory}/key.pem`
  const cert = `${directory}/cert.pem`
  const data = `${directory}/data`
  await run([...'openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test'.split(' '), '-keyout', key, '-out', cert])
  chmodSync(key, 0o600)
  await run(['chown', '-R', 'postgres:', directory])
  await outputOn(lab, SERVER_POD, ...AS_POSTGRES, postgresProgram('initdb'), '--no-sync', '--auth=trust', data)
  writeFileSync(`${data}/pg_hba.conf`, 'host all all all trust\n')
  writeFileSync(`${directory}/nginx.conf`, NGINX_CONFIG)

  const start = (ready: string, ...argv: (string | number)[]) => startIn(lab, SERVER_POD, ready, argv)
  const postgresFlags = ['-D', data, '-h', '*', '-k', '', '-l', `--ssl_key_file=${key}`, `--ssl_cert_file=${cert}`]
  const redis = ['redis-server', '--protected-mode', 'no', '--save', '', '--dir', directory, '--port']
  const backend = [process.execPath, `${ROOT}/test/support/trace/session-backend.mjs`, directory]
  for (const pod of [SERVER_POD, NEIGHBOUR_POD]) await startIn(lab, pod, 'ready', backend)
  await start('getrlimit', 'nginx', '-e', 'stderr', '-p', directory, '-c', 'nginx.conf')
  await start('ready to accept', ...AS_POSTGRES, postgresProgram('postgres'), ...postgresFlags)
  await start('Ready to accept', ...redis, PORTS.redis)
  await start('Ready to accept', ...redis, PORTS.frozenRedis, '--pidfile', `${directory}/frozen.pid`)
  await outputOn(lab, SERVER_POD, 'sh', '-c', 'kill -STOP $(cat "$0")', `${directory}/frozen.pid`)
}

/** Sends up to 400 requests a second to port 80, which a trace also reads on a busy machine. */
export function startBackgroundLoad(lab: Lab): Promise<void> {
  const script = `${temporaryDirectory()}/delay.lua`
  writeFileSync(script, 'io.stderr:write("ready") function delay() return 20 end')
  const url = `http://${lab.endpoint(SERVER_POD).address}/`
  return startIn(lab, 'pod1.1', 'ready', ['wrk', '-t', 1, '-c', 8, '-d', 600, '-s', script, url])
}
