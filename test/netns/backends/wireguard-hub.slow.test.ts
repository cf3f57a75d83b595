// `Backend.Hub` with wireguard-go: two boards in different homes, and a server.
// @module-tag daemon
// @module-tag wireguard-go

import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { hubNameOf } from '../../../src/model/status/hub.ts'
import { type Advice, commandsOfSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { execIn, ip } from '../../support/host/own-namespace.ts'
import { temporaryDirectory, temporaryDirectoryInMemory } from '../../support/host/temporary-directory.ts'
import { untilAnswered } from '../../support/lab/answered.ts'
import { CONFIG, flannelette, startDaemon, writeConfig } from '../../support/lab/daemon-under-test.ts'
import { HOSTS, type HostName, makeHomes, UPSTREAM } from '../../support/lab/homes.ts'
import { wireguardFlags } from '../../support/lab/wireguard-hosts.ts'
import { WAIT_LIMIT_MS } from '../../support/until.ts'

const WAIT = { interval: 200 }

test('two homes reach each other through the hub, with the full MTU and their true addresses, also after its reboot', async () => {
  const namespaces = makeHomes()
  const store = temporaryDirectory()
  const files = temporaryDirectoryInMemory()
  writeConfig(store, { ...CONFIG, Backend: { Type: 'wireguard', Hub: 'vps' } })
  const start = (name: HostName) => {
    const paths = { store, stateDirectory: `${files}/${name}`, subnetFile: `${files}/${name}.env` }
    const host = { ...paths, namespace: namespaces[name], address: HOSTS[name].address }
    const masquerading = ['--ip-masq', `--ip-masq-exclude=${UPSTREAM}/32`]
    return startDaemon(host, ['--dataplane=userspace', ...masquerading, `--host-name=${name}`, ...wireguardFlags(host)])
  }
  const anna = start('anna')
  const cleo = start('cleo')
  await expect.poll(() => anna.status?.conditions?.map(({ code }) => code), WAIT).toContain('hub-unknown')
  const vps = start('vps')
  for (const daemon of [vps, anna, cleo]) await daemon.ready(2)
  await untilAnswered(namespaces.anna, cleo.overlayAddress)

  const rule = `ip saddr != ${anna.overlayAddress} icmp type echo-request drop`
  execIn(namespaces.cleo, 'nft', `table ip only { chain in { type filter hook input priority 0; ${rule}; }; }`)
  const output = execIn(namespaces.anna, 'ping', '-c3', '-i0.2', '-w30', '-Mdo', '-s1392', cleo.overlayAddress)
  expect(output).toContain('ttl=63')
  expect(output).not.toContain('Redirect')

  const paths = () =>
    Object.fromEntries(anna.status!.peers.map((peer) => [peer.hostName, [peer.state, hubNameOf(peer)]]))
  await expect.poll(paths, WAIT).toEqual({ vps: ['active', undefined], cleo: ['active', 'vps'] })
  expect(anna.status!.conditions).toEqual([])

  // The hub exempts the pod network from masquerading, and keeps the exemptions of its operator.
  const onlyFromPods = `ip saddr != ${CONFIG.Network} icmp type echo-request drop`
  execIn(
    namespaces.internet,
    'nft',
    `table ip only { chain in { type filter hook input priority 0; ${onlyFromPods}; }; }`,
  )
  execIn(namespaces.internet, 'ip', 'route', 'add', CONFIG.Network, 'via', HOSTS.vps.address)
  expect(execIn(namespaces.vps, 'ping', '-c1', '-w10', '-I', vps.overlayAddress, UPSTREAM)).toContain('1 received')

  await expectCureOfClosedHub(namespaces, `${files}/vps`, [anna.overlayAddress, cleo.overlayAddress])

  // The boards send only keepalives, so they would not renew their sessions for two minutes.
  await vps.end('SIGKILL')
  ip('-n', namespaces.vps, 'link', 'delete', 'flannel-wg')
  await start('vps').ready(2)
  await untilAnswered(namespaces.vps, anna.overlayAddress)
})

/** The hub has no pod, and its firewall forwards nothing. */
async function expectCureOfClosedHub(
  namespaces: Record<HostName, string>,
  stateDirectory: string,
  [from, to]: readonly [string, string],
): Promise<void> {
  const onHub = (...words: string[]) =>
    attempt(flannelette(...words, '--state-dir', stateDirectory, '--json'), {
      namespace: namespaces.vps,
      timeoutMs: WAIT_LIMIT_MS,
    })
  const why = async () => JSON.parse((await onHub('why', from, to)).stdout)
  execIn(
    namespaces.vps,
    'nft',
    'table inet closed { chain forward { type filter hook forward priority 0; policy drop; }; }',
  )
  expect((await attempt(['ping', '-c1', '-W1', to], { namespace: namespaces.anna })).exitCode).toBe(1)

  const network = CONFIG.Network
  const rule = `nft add rule inet closed forward iifname flannel-wg oifname flannel-wg ip saddr ${network} ip daddr ${network} accept`
  const dropped = await why()
  expect(dropped.verdict).toBe('no')
  expect(JSON.stringify(dropped)).toContain(rule)
  const { findings } = JSON.parse((await onHub('doctor')).stdout) as { findings: (Advice & { check: string })[] }
  const finding = findings.find(({ check }) => check === 'forward-policy')
  expect(finding).toMatchObject({ severity: 'error' })
  expect(commandsOfSteps(finding)).toEqual([rule])

  await runSteps(finding, (line) => execIn(namespaces.vps, 'sh', '-c', line))
  await untilAnswered(namespaces.anna, to)
  expect((await why()).verdict).toBe('not-here')
}
