// A server and four boards in three homes with the kernel's WireGuard: all are namespaces of one guest.
import { expect, onTestFinished, test } from 'vitest'
import type { DaemonStatus } from '../../src/model/status/daemon-status.ts'
import { hubNameOf } from '../../src/model/status/hub.ts'
import { Guest, guestObstacle, loadModules } from '../support/guests/guest.ts'
import { mustRunIn } from '../support/guests/place.ts'
import { ownNamespace } from '../support/host/own-namespace.ts'
import { CONFIG, daemonArguments } from '../support/lab/daemon-under-test.ts'
import {
  DIRECTIONS,
  HOST_NAMES,
  type HostName,
  homesScript,
  newRouterAddressScript,
  PLACE_NAMES,
} from '../support/lab/homes.ts'

const SLOW = { timeout: 3_600_000 }
const STORE = '/run/store'
const IN_GUEST = { timeout: 900_000, interval: 5000 }

/** The guest can write only below /run. A key on a disk outlives a reboot, as that of `join` does. */
function startScript(name: HostName): string {
  const files = { store: STORE, stateDirectory: `/run/${name}`, subnetFile: `/run/${name}.env` }
  const flags = ['--ip-masq', `--host-name=${name}`, `--wireguard-key-file=/run/${name}.key`]
  return `ip netns exec ${name} ${daemonArguments(files, flags).join(' ')} >>/run/${name}.log 2>&1 & echo $! >/run/${name}.pid`
}

test('all 20 directions work through a hub, and again after each fault', SLOW, async (context) => {
  context.skip(guestObstacle() !== null, guestObstacle() ?? '')
  const guest = await Guest.boot({ namespace: ownNamespace(), links: [], memoryMebibytes: 1536 })
  onTestFinished(() => guest.stop())
  const sh = (script: string) => mustRunIn(guest, ['sh', '-c', script])
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.log(await sh('tail -n 15 /run/*.log'))
  })
  await loadModules(guest, 'wireguard', 'veth', 'bridge', 'nft_chain_nat', 'nft_masq')
  for (const place of PLACE_NAMES) await sh(`ip netns add ${place}; ip -n ${place} link set lo up`)
  await sh(homesScript((place) => place))
  // The daemons share /run and a store in a directory, where two with one address are one node.
  await sh('ip -n bert -4 address flush dev eth0; ip -n bert address add 192.168.1.13/24 dev eth0')
  await sh('ip -n bert route add default via 192.168.1.1')
  const config = { ...CONFIG, EnableNFTables: true, Backend: { Type: 'wireguard', Hub: 'vps' } }
  await sh(`mkdir ${STORE}; echo '${JSON.stringify(config)}' >${STORE}/config`)

  const status = async (name: HostName) => JSON.parse(await sh(`cat /run/${name}/status.json`)) as DaemonStatus
  const addresses = new Map<HostName, string>()
  const start = async (name: HostName) => {
    await sh(`ip netns exec ${name} sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'; ${startScript(name)}`)
    const pid = Number(await sh(`cat /run/${name}.pid`))
    await expect.poll(() => status(name), IN_GUEST).toMatchObject({ pid, state: 'ready', driver: 'kernel' })
    addresses.set(name, (await status(name)).node!.overlayAddress)
  }
  const expectAllDirections = async (after: string) => {
    const pings = DIRECTIONS.map(([from, to]) => {
      return `ip netns exec ${from} ping -c1 -W2 -Mdo -s1392 ${addresses.get(to)} >/dev/null 2>&1 || echo ${from} to ${to}`
    })
    await expect.poll(() => sh(pings.join('\n')), IN_GUEST).toBe('')
    console.log(`all directions work after ${after}`)
  }
  const hubsOfAnna = async () => {
    return Object.fromEntries((await status('anna')).peers.map((peer) => [peer.hostName, hubNameOf(peer) ?? 'direct']))
  }

  for (const name of HOST_NAMES) await start(name)
  await expectAllDirections('the start')
  await expect.poll(hubsOfAnna, IN_GUEST).toEqual({ vps: 'direct', arno: 'direct', bert: 'vps', cleo: 'vps' })
  const rule = `ip saddr ${addresses.get('anna')} icmp type echo-request counter`
  await sh(`ip netns exec bert nft 'table ip seen { chain in { type filter hook input priority 0; ${rule}; }; }'`)
  expect(await sh(`ip netns exec anna ping -c2 -w60 ${addresses.get('bert')}`)).not.toContain('Redirect')
  expect(await sh('ip netns exec bert nft list table ip seen')).toMatch(/packets [1-9]/)

  await sh(newRouterAddressScript('b'))
  await expectAllDirections('a new address of a router')

  await sh('ip -n internet link set to-vps nomaster')
  const codes = async () => (await status('anna')).conditions!.map(({ code }) => code)
  await expect.poll(codes, IN_GUEST).toContain('hub-silent')
  await sh(`ip netns exec anna ping -c1 -w60 ${addresses.get('arno')}; ip -n internet link set to-vps master lan`)
  await expectAllDirections('an outage of the hub')

  for (const name of HOST_NAMES) {
    await sh(`pid=$(cat /run/${name}.pid); kill -9 $pid; while [ -e /proc/$pid/exe ]; do sleep 0.2; done`)
    await sh(`ip -n ${name} link delete flannel-wg; rm /run/${name}.env`)
    await start(name)
    await expectAllDirections(`a reboot of ${name}`)
  }
})
