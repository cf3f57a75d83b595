// Sessions of real clients with servers that work, are slow or hang. A case has its own Service, so that many share a trace.
import { writeFileSync } from 'node:fs'
import { withPort } from '../../../src/base/text.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import type { ConnectionOutcome } from '../../../src/tools/connections/verdict.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { outputOn } from '../lab/lab-under-test.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { NEIGHBOUR_POD, PORTS, SERVER_POD } from './session-servers.ts'

interface Session {
  readonly client: keyof typeof CLIENTS
  /** For bash, in which `client` runs the program. */
  readonly script: string
  readonly fails?: true
  /** What a rule on the client's node drops. */
  readonly drops?: 'large-packets' | 'keepalives'
  /** The endpoints of the Service, which get its connections in turn. Default: the remote one. */
  readonly endpoints?: readonly ('remote' | 'neighbour' | 'dead')[]
  /** What the trace must find. Without it, any outcome but a problem is right, because a busy machine delays any server. */
  readonly outcomes?: readonly ConnectionOutcome[]
}

const CURL = `curl -skg --noproxy '*' -m $LIMIT -o /dev/null`
const REDIS = 'timeout $LIMIT redis-cli -h $ADDRESS -p $PORT "$@"'
const PSQL = 'timeout $LIMIT psql -X -h $ADDRESS -p $PORT -U postgres "$@"'
const LOOKUP = `unshare -m sh -c 'mount --bind $RESOLVER /etc/resolv.conf && getent ahosts $0' "$@"`
const SOCKET = 'exec 3<>/dev/tcp/$ADDRESS/$PORT'
const KEEPALIVES = "-d 'keepalives_idle=1 keepalives_interval=1 keepalives_count=3'"
const MAIL = 'client; read -t $LIMIT <&3; echo HELO >&3; read <&3'
const WAITS = ['waiting', 'waited', 'silent'] as const

/** Prints a line, and pauses, so many times. */
const lines = (count: number, seconds: number) => `for n in {1..${count}}; do echo line $n; sleep ${seconds}; done`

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
  plainWeb: [[PORTS.http, `${CURL} http://$TARGET/$1`]],
  upload: [
    [PORTS.http, `${CURL} -T - http://$TARGET/upload`],
    [PORTS.https, `${CURL} -T - https://$TARGET/upload`],
  ],
  syslog: [[PORTS.sink, 'logger --tcp --server $ADDRESS --port $PORT']],
  rawRedis: [[PORTS.redis, SOCKET]],
  greeter: [[PORTS.greeter, SOCKET]],
  lateGreeter: [[PORTS.lateGreeter, SOCKET]],
  muteGreeter: [[PORTS.muteGreeter, SOCKET]],
  pinger: [[PORTS.pinger, SOCKET]],
} as const

const SESSIONS: readonly Session[] = [
  { client: 'web', script: 'client small' },
  { client: 'web', script: 'client large' },
  { client: 'web', script: 'client late', outcomes: ['waited'] },
  { client: 'web', script: 'client hang', fails: true, outcomes: ['unanswered', 'silent'] },
  { client: 'web', script: 'client half', fails: true, outcomes: ['unanswered', 'silent'] },
  {
    client: 'web',
    script: 'client header-first',
    fails: true,
    drops: 'large-packets',
    outcomes: ['stalled-on-large-packets'],
  },
  { client: 'redis', script: 'client -r 50 incr counter' },
  { client: 'redis', script: 'client -r 2 -i 2 ping' },
  { client: 'redis', script: 'client blpop empty 2', outcomes: ['waited'] },
  { client: 'redis', script: "printf 'ping\\nblpop empty 0\\n' | client", fails: true, outcomes: ['unanswered'] },
  { client: 'frozenRedis', script: 'client get counter', fails: true, outcomes: ['unanswered'] },
  { client: 'postgres', script: "client -c 'select generate_series(1, 5000)'" },
  { client: 'postgres', script: "client -c 'select 1' -c '\\! sleep 3'" },
  { client: 'postgres', script: "client -c 'select pg_sleep(2)'", outcomes: ['waited'] },
  { client: 'postgres', script: "client -c 'select pg_sleep(20)'", fails: true, outcomes: ['unanswered'] },
  { client: 'dns', script: 'for n in {1..10}; do client name$n.test.; done', outcomes: ['ok'] },
  { client: 'dns', script: 'client servfail.test.', fails: true, outcomes: ['refused'] },
  { client: 'dns', script: 'client hang.test.', fails: true, outcomes: ['no-response'] },
  // Services
  { client: 'web', script: 'client small', endpoints: ['remote', 'dead'] },
  { client: 'web', script: 'client small', endpoints: ['dead', 'remote'], fails: true, outcomes: ['no-response'] },
  { client: 'plainWeb', script: 'client small', endpoints: [], fails: true, outcomes: ['refused'] },
  { client: 'plainWeb', script: 'client large', endpoints: ['neighbour'] },
  { client: 'dns', script: 'for n in {1..6}; do client name$n.test.; done', endpoints: ['neighbour', 'remote'] },
  {
    client: 'dns',
    script: 'export RES_OPTIONS=attempts:1; client first.test.; client second.test.',
    endpoints: ['remote', 'dead'],
    fails: true,
    outcomes: ['no-response'],
  },
  { client: 'dns', script: 'client name.test.', endpoints: [], fails: true, outcomes: ['refused'] },
  // One-way streams
  { client: 'syslog', script: `${lines(3, 1.5)} | client`, outcomes: WAITS },
  { client: 'syslog', script: `{ ${lines(40, 0.05)}; sleep 2; } | client`, outcomes: WAITS },
  { client: 'upload', script: `${lines(3, 1.2)} | client` },
  {
    client: 'rawRedis',
    script: `client; echo ping >&3; read <&3; echo client reply off >&3; ${lines(4, 1)} | sed -u 's/^/publish /' >&3`,
    outcomes: WAITS,
  },
  // Subscribers
  { client: 'web', script: 'client events' },
  { client: 'redis', script: 'LIMIT=3 client subscribe news || [ $? = 124 ]' },
  { client: 'pinger', script: 'client; for n in 1 2 3; do read <&3; echo pong >&3; done; sleep 0.6' },
  { client: 'postgres', script: `client ${KEEPALIVES} -c 'listen news' -c '\\! sleep 5' -c 'select 1'` },
  {
    client: 'postgres',
    script: `LIMIT=50 client ${KEEPALIVES} -c 'listen news' -c 'select pg_sleep(20)'`,
    drops: 'keepalives',
    fails: true,
    outcomes: ['no-response'],
  },
  // Servers that speak first
  { client: 'greeter', script: MAIL },
  { client: 'lateGreeter', script: MAIL, outcomes: ['waited'] },
  { client: 'muteGreeter', script: MAIL, fails: true, outcomes: ['silent'] },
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
  // The node on which advice must look for the cause of a failure.
  const faultyNode = session.drops !== undefined || session.endpoints?.length === 0 ? 'host1' : 'host2'
  return { seed, ...session, port, command, family, address, faultyNode }
}

export async function installServices(lab: Lab, cases: readonly SessionCase[]): Promise<void> {
  const translations: string[] = []
  const drops: string[] = []
  for (const { family, address, drops: dropped, endpoints = ['remote'] } of cases) {
    const ip = family === 'ipv4' ? 'ip' : 'ip6'
    const remote = lab.endpoint(SERVER_POD, family).address
    const addresses = { remote, neighbour: lab.endpoint(NEIGHBOUR_POD, family).address, dead: `${remote}9` }
    const choices = endpoints.map((endpoint, index) => `${index} : ${addresses[endpoint]}`)
    const target = `numgen inc mod ${choices.length} map { ${choices.join(', ')} }`
    if (endpoints.length === 0) drops.push(`${ip} daddr ${address} reject;`)
    else translations.push(`${ip} daddr ${address} dnat ${ip} to ${target};`)
    const ofService = `ct original ${ip} daddr ${address}`
    const emptySegment = `tcp flags == ack meta length ${family === 'ipv4' ? 52 : 72}`
    if (dropped === 'large-packets') drops.push(`${ofService} meta length > 1300 drop;`)
    if (dropped === 'keepalives') drops.push(`${ofService} ct direction original ${emptySegment} drop;`)
  }
  const rules = `table inet sessions {
    chain services { type nat hook prerouting priority -111; ${translations.join(' ')} }
    chain faults { type filter hook forward priority -5; ${drops.join(' ')} }
  }`
  await outputOn(lab, 'host1', 'nft', rules)
  // A node rejects a packet only if it has a route for it, and sends few ICMP errors.
  for (const [family, range] of [
    ['ipv4', '10.97.0.0/16'],
    ['ipv6', 'fd00:97::/64'],
  ] as const) {
    await outputOn(lab, 'host1', 'ip', 'route', 'replace', range, 'via', lab.endpoint('host2', family).address)
  }
  const settings = [
    'ipv4.icmp_ratelimit=0',
    'ipv6.icmp.ratelimit=0',
    'bridge.bridge-nf-call-iptables=1',
    'bridge.bridge-nf-call-ip6tables=1',
  ]
  await outputOn(lab, 'host1', 'sysctl', ...settings.map((setting) => `net.${setting}`))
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
