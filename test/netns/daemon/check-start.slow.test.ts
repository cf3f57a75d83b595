// The daemon, the preflight and `config check --host` give one answer on a changed config, on the real kernel.
import { expect, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import {
  CONFIG,
  flannelette,
  type Host,
  readyDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { occupyPort, setBackend, statusOfHost, wentBack } from '../../support/scenarios/failed-change.ts'

/** Resolves with the errors of both commands. Without `flags` they read those of the daemon. */
async function askCommands({ namespace, stateDirectory, store }: Host, ...flags: string[]) {
  const ask = async (...words: string[]) => {
    const argv = flannelette(...words, ...flags, '--state-dir', stateDirectory, '--json')
    return JSON.parse((await attempt(argv, { namespace, timeoutMs: 60_000 })).stdout)
  }
  const findings: Record<string, string>[] = (await ask('doctor', '--preflight')).findings
  return {
    preflight: findings.find(({ check, severity }) => check === 'start' && severity !== 'ok'),
    configCheck: (await ask('config', 'check', '--host', `${store}/config`)).host.error,
  }
}

function bothSay(text: string) {
  const error = { message: expect.stringContaining(text) }
  return { preflight: error, configCheck: error }
}

test('a new port that another program holds is found beside the running daemon, and its own port is no obstacle', async () => {
  const [host] = twoHosts()
  await readyDaemon(host, 0)
  occupyPort(host, 4789)
  setBackend(host, { Type: 'vxlan', Port: 4789 })
  expect(await askCommands(host)).toMatchObject(bothSay('4789 is in use'))
  setBackend(host, { Type: 'vxlan', MTU: 1400 })
  expect(await askCommands(host)).toEqual({})
})

test('before the first start, both commands take all flags of run, and refuse a dataplane that the host lacks', async () => {
  const [host] = twoHosts()
  const flags = ['--store', `file:${host.store}`, '--iface=eth0', '--ip-masq', '--workers=1', '--dataplane=kernel']
  expect(await askCommands(host, ...flags)).toEqual({})
  setBackend(host, { Type: 'wireguard' })
  const trial = await attempt(['ip', 'link', 'add', 'trial', 'type', 'wireguard'], { namespace: host.namespace })
  const answers = await askCommands(host, ...flags)
  if (trial.exitCode === 0) expect(answers).toEqual({})
  else expect(answers).toMatchObject(bothSay('this kernel has no WireGuard'))
})

test('nftables behind a FORWARD policy of DROP is refused, also at a restart, until the printed rules exist', async () => {
  const [host] = twoHosts()
  const sh = (line: string) => run(['sh', '-c', line], { namespace: host.namespace })
  await sh('iptables -P FORWARD DROP')
  const first = startDaemon(host, ['--apply-config', '--iptables-resync=1'])
  await first.ready(0)
  writeConfig(host.store, { ...CONFIG, EnableNFTables: true })
  await wentBack(host, 'would be dropped')
  const answers = await askCommands(host)
  expect(answers).toMatchObject(bothSay('would be dropped'))

  await first.end('SIGTERM')
  const second = startDaemon(host)
  await second.logged('change-failed')
  await wentBack(host, 'would be dropped')
  await sh('iptables -S FORWARD | grep FLANNEL-FWD')

  await second.end('SIGTERM')
  await runSteps(answers.configCheck, sh)
  startDaemon(host)
  await expect.poll(() => statusOfHost(host).state).toBe('ready')
  await sh('! iptables -S FORWARD | grep FLANNEL-FWD')
})

test('a FORWARD policy of DROP that is set after the start degrades a node with nftables, until the printed rules exist', async () => {
  const [host] = twoHosts()
  const sh = (line: string) => run(['sh', '-ec', line], { namespace: host.namespace })
  writeConfig(host.store, { ...CONFIG, EnableNFTables: true })
  await startDaemon(host, ['--iptables-resync=1']).ready(0)
  const gateway = statusOfHost(host).lease!.subnet.replace('.0/', '.1/')
  await sh(`ip link add cni0 up type bridge; ip address add ${gateway} dev cni0; iptables -P FORWARD DROP`)
  const findDrop = () => statusOfHost(host).conditions?.find(({ code }) => code === 'forward-policy-drop')
  await expect.poll(findDrop).toMatchObject({ severity: 'degraded' })
  await runSteps(findDrop(), sh)
  await expect.poll(() => statusOfHost(host).state, { timeout: 150_000 }).toBe('ready')
})
