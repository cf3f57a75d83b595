// The backend `wireguard` on hosts outside a lab: a takeover, and a node behind NAT.
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { execIn, ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { untilAnswered } from '../../support/lab/answered.ts'
import { findingsIn } from '../../support/lab/ask-in-host.ts'
import {
  CONFIG,
  enableForwarding,
  flannelette,
  readyDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { SteadyPing } from '../../support/lab/steady-ping.ts'
import { sessionsOf, wireguardFlags } from '../../support/lab/wireguard-hosts.ts'
import { replace } from '../../support/scenarios/takeover.ts'

const LIMIT_MS = 30_000
const PROGRAM = ['--dataplane', 'userspace']

test('a takeover keeps program and session, and loses no packet', async () => {
  const [host, peer] = twoHosts()
  writeConfig(host.store, { ...CONFIG, Backend: { Type: 'wireguard' } })
  const flags = [...PROGRAM, ...wireguardFlags(host)]
  const peerFlags = [...PROGRAM, ...wireguardFlags(peer)]
  const [first] = await Promise.all([readyDaemon(host, 1, flags), readyDaemon(peer, 1, peerFlags)])
  await untilAnswered(peer.namespace, first.overlayAddress, LIMIT_MS)
  await expect.poll(() => sessionsOf(first.status!)[0]?.lastHandshake).toEqual(expect.any(String))
  const before = first.status!

  const steady = new SteadyPing(peer.namespace, first.overlayAddress)
  await steady.nextAnswer()
  const next = await replace(first, startDaemon(host, [...flags, '--take-over']))
  await next.ready(1)
  await steady.nextAnswer()
  expect((await steady.end()).lost).toEqual([])
  expect(next.status!.wireguard).toEqual(before.wireguard)
  await expect.poll(() => sessionsOf(next.status!)[0]?.lastHandshake).toBe(sessionsOf(before)[0]!.lastHandshake)
})

test('a node behind NAT is reached at the endpoint of its handshake, also after both daemons have restarted', async () => {
  const [outside, router] = twoHosts()
  const inside = { ...router, namespace: ownNamespace(), address: '172.16.0.2' }
  ip(
    '-n',
    router.namespace,
    'link',
    'add',
    'lan',
    'up',
    'type',
    'veth',
    'peer',
    'name',
    'eth0',
    'netns',
    inside.namespace,
  )
  ip('-n', router.namespace, 'address', 'add', '172.16.0.1/24', 'dev', 'lan')
  ip('-n', inside.namespace, 'address', 'add', `${inside.address}/24`, 'dev', 'eth0')
  ip('-n', inside.namespace, 'link', 'set', 'eth0', 'up')
  ip('-n', inside.namespace, 'route', 'add', 'default', 'via', '172.16.0.1')
  enableForwarding(router.namespace)
  const rule = 'oifname eth0 ip protocol udp masquerade to :40000; oifname eth0 masquerade'
  execIn(router.namespace, 'nft', `table ip nat { chain out { type nat hook postrouting priority 100; ${rule}; }; }`)
  writeConfig(outside.store, { ...CONFIG, Backend: { Type: 'wireguard', PersistentKeepaliveInterval: 25 } })

  const starts = [outside, inside].map((host) => {
    const flags = [...PROGRAM, ...wireguardFlags(host)]
    return () => readyDaemon(host, 1, flags)
  })
  const first = await Promise.all(starts.map((start) => start()))
  const target = first[1]!.overlayAddress
  await untilAnswered(outside.namespace, target, LIMIT_MS)

  // The daemon inside writes its lease again, and the one outside programs its peers again.
  const steady = new SteadyPing(outside.namespace, target)
  await Promise.all(first.map((daemon) => daemon.end('SIGTERM')))
  const [daemon] = await Promise.all(starts.map((start) => start()))
  await expect.poll(() => sessionsOf(daemon!.status!)).toMatchObject([{ endpoint: `${router.address}:40000` }])
  await steady.nextAnswer()
  expect((await steady.end()).lost).toEqual([])

  const ask = async (...words: string[]) => {
    const argv = flannelette(...words, '--state-dir', outside.stateDirectory, '--json')
    return JSON.parse((await attempt(argv, { namespace: outside.namespace, timeoutMs: 60_000 })).stdout)
  }
  expect(await ask('ping', inside.address)).toMatchObject({ result: 'reached' })
  expect(findingsIn(await ask('doctor', '--peers', '--subnet-file', outside.subnetFile)).errors).toEqual([])
})
