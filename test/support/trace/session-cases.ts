// Sessions of real clients with servers that work, are slow or hang. A case has its own Service, so that many share a trace.
import { writeFileSync } from 'node:fs'
import { withPort } from '../../../src/base/text.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import type { ConnectionOutcome } from '../../../src/tools/connections/verdict.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { outputOn } from '../lab/lab-under-test.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { PORTS, SERVER_POD } from './session-servers.ts'

interface Session {
  readonly client: keyof typeof CLIENTS
  /** For bash, in which `client` runs the program. */
  readonly script: string
  readonly fails?: true
  readonly losesLargePackets?: true
  /** What the trace must find. Without it, any outcome but a failure is right, because a busy machine delays any server. */
  readonly outcomes?: readonly ConnectionOutcome[]
}

const CURL = `curl -skg --noproxy '*' -m $LIMIT -o /dev/null`
const REDIS = 'timeout $LIMIT redis-cli -h $ADDRESS -p $PORT "$@"'
const PSQL = 'timeout $LIMIT psql -X -h $ADDRESS -p $PORT -U postgres "$@"'
const LOOKUP = `unshare -m sh -c 'mount --bind $RESOLVER /etc/resolv.conf && getent ahosts $0' "$@"`

/** The variants of each client, with the port of the server. */
const CLIENTS = {
  web: [
    [PORTS.http, `${CURL} http://$TARGET/$1`],
    [PORTS.https, `${CURL} https://$TARGET/$1`],
    [PORTS.nginx, `${CURL} --http1.1 https://$TARGET/$1`],
    [PORTS.nginx, `${CURL} --http2 https://$TARGET/$1`],
    [PORTS.nginx, `${CURL} --http1.1 --tls-max 1.2 https://$TARGET/$1`],
  ],
  redis: [[PORTS.redis, REDIS]],
  frozenRedis: [[PORTS.frozenRedis, REDIS]],
  postgres: [
    [PORTS.postgres, `PGSSLMODE=disable ${PSQL}`],
    [PORTS.postgres, `PGSSLMODE=require ${PSQL}`],
  ],
  dns: [[PORTS.dns, LOOKUP]],
} as const

const SESSIONS: readonly Session[] = [
  { client: 'web', script: 'client small' },
  { client: 'web', script: 'client large' },
  { client: 'web', script: 'client late', outcomes: ['slow-response'] },
  { client: 'web', script: 'client hang', fails: true, outcomes: ['unanswered', 'silent'] },
  { client: 'web', script: 'client half', fails: true, outcomes: ['unanswered', 'silent'] },
  {
    client: 'web',
    script: 'client header-first',
    fails: true,
    losesLargePackets: true,
    outcomes: ['stalled-on-large-packets'],
  },
  { client: 'redis', script: 'client -r 50 incr counter' },
  { client: 'redis', script: 'client -r 2 -i 2 ping' },
  { client: 'redis', script: 'client blpop empty 2', outcomes: ['slow-response'] },
  { client: 'redis', script: "printf 'ping\\nblpop empty 0\\n' | client", fails: true, outcomes: ['unanswered'] },
  { client: 'frozenRedis', script: 'client get counter', fails: true, outcomes: ['unanswered'] },
  { client: 'postgres', script: "client -c 'select generate_series(1, 5000)'" },
  { client: 'postgres', script: "client -c 'select 1' -c '\\! sleep 3'" },
  { client: 'postgres', script: "client -c 'select pg_sleep(2)'", outcomes: ['slow-response'] },
  { client: 'postgres', script: "client -c 'select pg_sleep(20)'", fails: true, outcomes: ['unanswered'] },
  { client: 'dns', script: 'for n in {1..10}; do client name$n.test.; done', outcomes: ['in-order'] },
  { client: 'dns', script: 'client servfail.test.', fails: true, outcomes: ['refused'] },
  { client: 'dns', script: 'client hang.test.', fails: true, outcomes: ['no-response'] },
]

export type SessionCase = ReturnType<typeof drawSession>

export function drawSession(seed: number) {
  const random = seededRandom(Math.imul(seed, 0x85ebca6b))
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)]!
  const session = pick(SESSIONS)
  const [port, command] = pick<readonly [number, string]>(CLIENTS[session.client])
  const family = pick(['ipv4', 'ipv6'] as const)
  const high = (seed >> 8) & 255
  const low = seed & 255
  const address = family === 'ipv4' ? `10.97.${high}.${low}` : `fd00:97::${high + 1}:${low + 1}`
  return { seed, ...session, port, command, family, address }
}

export async function installServices(lab: Lab, cases: readonly SessionCase[]): Promise<void> {
  const translations: string[] = []
  const drops: string[] = []
  for (const { family, address, losesLargePackets } of cases) {
    const ip = family === 'ipv4' ? 'ip' : 'ip6'
    translations.push(`${ip} daddr ${address} dnat ${ip} to ${lab.endpoint(SERVER_POD, family).address};`)
    if (losesLargePackets) drops.push(`ct original ${ip} daddr ${address} meta length > 1300 drop;`)
  }
  const rules = `table inet sessions {
    chain services { type nat hook prerouting priority -111; ${translations.join(' ')} }
    chain faults { type filter hook forward priority -5; ${drops.join(' ')} }
  }`
  await outputOn(lab, 'host1', 'nft', rules)
}

/** Resolves with the exit code of the client. */
export async function runSession(lab: Lab, { address, port, command, script, fails }: SessionCase): Promise<number> {
  const resolver = `${temporaryDirectory()}/resolv.conf`
  writeFileSync(resolver, `nameserver ${address}\noptions timeout:3\n`)
  const settings = {
    ADDRESS: address,
    PORT: port,
    TARGET: withPort(address, port),
    LIMIT: fails ? 5 : 50,
    RESOLVER: resolver,
  }
  const variables = Object.entries(settings).map(([name, value]) => `${name}=${value}`)
  const { exitCode } = await lab.exec('pod1.1', [
    'env',
    ...variables,
    'bash',
    '-fec',
    `client() { ${command}; }; ${script}`,
  ])
  return exitCode
}
