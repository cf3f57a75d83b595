// The prober against the kernel: a client, a router and a server in a row. No program of the host may take part.
// @module-tag nft
// @module-tag sysctl
import { describe, expect, test } from 'vitest'
import { type EchoOptions, echo } from '../../../src/host/echo.ts'
import { askTunnelPort, endsOf, probeTcp, sendProbe } from '../../../src/host/probe/prober.ts'
import { execIn, ip, joinedNamespaces, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryPath } from '../../support/host/this-process.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const IPV4 = { client: '192.0.2.1', router: '192.0.2.2', server: '198.51.100.2', unrouted: '203.0.113.1' }
const IPV6 = { client: '2001:db8:1::1', router: '2001:db8:1::2', server: '2001:db8:2::2', unrouted: '2001:db8:3::1' }
const SERVER_MTU = 1400
const PATIENT = { count: 1, waitMs: 10_000 }

function network() {
  const [client, router] = joinedNamespaces()
  const server = ownNamespace()
  ip(
    '-n',
    router,
    'link',
    'add',
    'eth1',
    'mtu',
    `${SERVER_MTU}`,
    'up',
    'type',
    'veth',
    'peer',
    'name',
    'eth0',
    'netns',
    server,
  )
  const script = (namespace: string, lines: string) => execIn(namespace, 'sh', '-ec', lines)
  script(
    server,
    `ip link set eth0 mtu ${SERVER_MTU} up; ip address add ${IPV4.server}/24 dev eth0; ip route add default via 198.51.100.1
     ip address add ${IPV6.server}/64 dev eth0 nodad; ip route add default via 2001:db8:2::1`,
  )
  script(
    router,
    `sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1; ip address add 198.51.100.1/24 dev eth1
     ip address add ${IPV6.router}/64 dev eth0 nodad; ip address add 2001:db8:2::1/64 dev eth1 nodad`,
  )
  script(
    client,
    `ip route add default via ${IPV4.router}; ip address add ${IPV6.client}/64 dev eth0 nodad
     ip route add default via ${IPV6.router}`,
  )
  return { client, router, server }
}

function filter(namespace: string, rule: string): void {
  execIn(namespace, 'nft', `table inet probes { chain in { type filter hook input priority 0; ${rule}; }; }`)
}

/** Runs `work` while no program can be found. */
async function withoutPrograms<T>(work: () => Promise<T>): Promise<T> {
  const path = process.env.PATH
  temporaryPath()
  return work().finally(() => {
    process.env.PATH = path
  })
}

describe.each([
  { ...IPV4, name: 'IPv4', expired: 'Time to live exceeded', noRoute: 'Destination Net Unreachable' },
  { ...IPV6, name: 'IPv6', expired: 'Time exceeded: Hop limit', noRoute: 'Destination unreachable: No route' },
])('over $name', (of) => {
  const ask = (namespace: string, address: string, more: Partial<EchoOptions> = {}) =>
    withoutPrograms(() => echo(address, { ...PATIENT, ...more }, { namespace }))

  test('echo requests tell replies, limits of the size, and the errors of routers and of this host', async () => {
    const { client } = network()
    const replied = { received: 3, averageMs: expect.any(Number), tooBig: null, refusal: '' }
    expect(await ask(client, of.server, { count: 3, intervalMs: 5 })).toEqual({ sent: 3, ...replied })
    expect(await ask(client, of.server, { count: 40, intervalMs: 5000, anyResponse: true })).toMatchObject({ sent: 1 })
    expect(await ask(client, of.server, { packetBytes: SERVER_MTU, dontFragment: true })).toMatchObject({ received: 1 })
    const tooLarge = { packetBytes: SERVER_MTU + 1, dontFragment: true }
    expect((await ask(client, of.server, tooLarge)).tooBig).toEqual({ limitBytes: SERVER_MTU, by: of.router })
    expect((await ask(client, of.server, tooLarge)).tooBig).toEqual({ limitBytes: SERVER_MTU, by: null })
    expect(await ask(client, of.server, { packetBytes: 3000, dontFragment: false })).toMatchObject({ received: 1 })
    expect((await ask(client, of.server, { ttl: 1 })).refusal).toBe(`${of.expired} from ${of.router}`)
    const noSource = { sent: 0, refusal: 'this host does not have the source address' }
    expect(await ask(client, of.server, { source: of.unrouted })).toMatchObject(noSource)
  })

  test('a series gets only its own errors, and a route of this host may refuse it', async () => {
    const { client } = network()
    const [lost, answered] = await Promise.all([
      echo(of.unrouted, PATIENT, { namespace: client }),
      echo(of.server, { ...PATIENT, count: 5, intervalMs: 5 }, { namespace: client }),
    ])
    expect(lost).toMatchObject({
      sent: 1,
      received: 0,
      refusal: `${of.noRoute} from ${of.router}`,
      forwardedBy: of.router,
    })
    expect(answered).toMatchObject({ received: 5, refusal: '' })
    ip('-n', client, 'route', 'add', 'prohibit', of.unrouted)
    expect(await ask(client, of.unrouted)).toMatchObject({ sent: 0, refusal: 'a prohibit route or rule refuses it' })
  })

  test('an address without a host is told from a missing route', async () => {
    const { client } = network()
    const unused = of.server.replace(/\d+$/, '99')
    expect(await ask(client, unused, { waitMs: 10_000 })).toMatchObject({ received: 0, isNeighbourSilent: true })
    expect((await ask(client, of.unrouted)).isNeighbourSilent).toBeUndefined()
  })

  test("a reset is told from a firewall's refusal, from an expired TTL and from silence", async () => {
    const { client, server } = network()
    filter(server, 'tcp dport 10 reject; tcp dport 11 drop')
    const connect = (port: number, ttl?: number, waitMs = 10_000) =>
      sendProbe({ ...endsOf(of.server), netns: `/run/netns/${client}`, port, ttl }, { waitMs, resendMs: waitMs })
    expect(await connect(9)).toMatchObject({ kind: 'reset' })
    expect(await connect(10)).toMatchObject({ kind: 'rejected', by: endsOf(of.server).address })
    expect(await connect(9, 1)).toMatchObject({ kind: 'unrouted', by: endsOf(of.router).address })
    expect(await connect(11, undefined, 100)).toBeNull()
  })
})

test('a UDP port is refused if no program listens, and a probe that cannot be sent rejects', async () => {
  expect(await askTunnelPort('127.0.0.77', 8472, '127.0.0.1', 10_000)).toBe('refused')
  await expect(askTunnelPort('127.255.255.255', 8472, '127.0.0.1', 50)).rejects.toThrow('does not reach')
})

test('each of many flows gets its reset', async () => {
  expect(await probeTcp('127.0.0.77', { count: 48 })).toEqual(Array(48).fill(true))
})

describe('without CAP_NET_RAW', () => {
  function inUnprivileged(namespace: string, expression: string): unknown {
    const script = `
      import { echo } from '${ROOT}/dist/src/host/echo.js'
      import { probeTcp } from '${ROOT}/dist/src/host/probe/prober.js'
      console.log(JSON.stringify(await ${expression}))`
    const unprivileged = ['setpriv', '--bounding-set=-net_raw', '--inh-caps=-net_raw']
    return JSON.parse(execIn(namespace, ...unprivileged, process.execPath, '--input-type=module', '-e', script))
  }

  test('an ICMP datagram socket gets replies and errors', () => {
    const { client } = network()
    execIn(client, 'sysctl', '-qw', 'net.ipv4.ping_group_range=0 0')
    const series = (more: string) => `echo('${IPV4.server}', { count: 1, waitMs: 10000, ${more} })`
    expect(inUnprivileged(client, `Promise.all([${series('')}, ${series('ttl: 1')}])`)).toMatchObject([
      { received: 1 },
      { refusal: `Time to live exceeded from ${IPV4.router}`, forwardedBy: IPV4.router },
    ])
  })

  test('without such a socket, the exit code of ping decides', () => {
    const { client } = network()
    const program = `${temporaryPath(process.env.PATH!)}/ping`
    execIn(
      client,
      'sh',
      '-c',
      `echo 'case "$*" in *${IPV4.server}) exit 0; esac; exit 1' >${program}; chmod +x ${program}`,
    )
    const series = [IPV4.server, IPV4.unrouted].map((address) => `echo('${address}', { count: 2, intervalMs: 1 })`)
    expect(inUnprivileged(client, `Promise.all([${series}])`)).toMatchObject([
      { received: 2 },
      { sent: 2, received: 0 },
    ])
  })

  test('connection attempts get their resets', () => {
    expect(inUnprivileged(network().client, `probeTcp('${IPV4.server}', { count: 3 })`)).toEqual([true, true, true])
  })
})
