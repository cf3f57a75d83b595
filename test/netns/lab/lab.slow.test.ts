// The lab: hosts and pods on this machine, faults and their repair, and nothing left afterwards.
// @module-tag daemon
// @module-tag vxlan
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { FlanneletteError } from '../../../src/base/errors.ts'
import { attempt } from '../../../src/host/command.ts'
import { identify } from '../../../src/host/process.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { labFiles } from '../../../src/learn/lab/lab-state.ts'
import { existingNamespaces } from '../../../src/learn/lab/lifecycle.ts'
import { REGISTRY_DIRECTORY } from '../../../src/model/instances/registry.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { downAtEnd, expectPodsReachEachOther, withLongWaits } from '../../support/lab/lab-under-test.ts'

const KERNEL = { hosts: 2, pods: 1, kernel: ['host1', 'host2'] }
/** For a lab that sends no packet. */
const ONE_HOST = { hosts: 1, pods: 1, kernel: ['host1'] }

/** Everything that a lab of that name could leave. */
async function traces(name: string): Promise<string[]> {
  const files = existsSync(labFiles(name).directory) ? [labFiles(name).directory] : []
  return [...existingNamespaces(name), ...files]
}

/** The number of a network namespace, which names the records of its daemons. */
const inodeOf = (namespace: string) => statSync(`/run/netns/${namespace}`).ino

/** The network of the machine itself, outside all labs. */
const machineNetwork = () =>
  ['link', 'address', 'route'].map((what) => ip('-o', what, 'show')).join('') +
  readFileSync('/proc/sys/net/ipv4/ip_forward', 'utf8')

const refusal = async (action: Promise<unknown>) => (await action.catch((error: unknown) => error)) as FlanneletteError

describe('a lab of three hosts, one of them with the kernel as dataplane', () => {
  const networkBefore = machineNetwork()
  let lab: Lab
  beforeAll(async () => {
    lab = withLongWaits(await Lab.up({ name: 'three', hosts: 3, pods: 2, kernel: ['host2'] }))
  })
  afterAll(() => Lab.down('three'))

  test('does not touch the network of the machine', () => expect(machineNetwork()).toBe(networkBefore))

  test('lets every pod reach every other one', () => expectPodsReachEachOther(lab, 1))

  test('gives each host the subnet of its number, each pod an address in it', () => {
    expect(lab.hosts.map((host) => host.subnet)).toEqual(['10.244.1.0/24', '10.244.2.0/24', '10.244.3.0/24'])
    expect(lab.pods.map((pod) => pod.address)).toEqual(
      [1, 2, 3].flatMap((host) => [`10.244.${host}.2`, `10.244.${host}.3`]),
    )
  })

  test('runs programs in pods, hosts and the switch', async () => {
    expect((await lab.exec('pod2.1', ['ip', '-br', 'address', 'show', 'eth0'])).stdout).toContain('10.244.2.2/24')
    expect((await lab.exec('host2', ['ip', 'route'])).stdout).toContain('dev flannel.1 proto 142 onlink')
    expect((await lab.exec('switch', ['ip', '-br', 'link'])).stdout).toContain('host3@')
    expect((await lab.exec('host1', ['sh', '-c', 'exit 7'])).exitCode).toBe(7)
  })

  test('gives pods the MTU of the overlay', async () => {
    expect(lab.hosts.map((host) => host.mtuBytes)).toEqual([1450, 1450, 1450])
    expect((await lab.exec('pod3.2', ['cat', '/sys/class/net/eth0/mtu'])).stdout).toBe('1450\n')
  })

  test('measures throughput between pods', { tags: ['iperf3'] }, async () => {
    const result = await lab.iperf('pod1.1', 'pod3.1', { seconds: 1 })
    expect(result).toMatchObject({ from: 'pod1.1', to: 'pod3.1', protocol: 'tcp' })
    expect(result.bitsPerSecond).toBeGreaterThan(1e6)
    const datagrams = await lab.iperf('pod1.1', 'pod3.1', { seconds: 1, udp: true, bitrate: '1M', lengthBytes: 500 })
    expect(datagrams.packets).toBeGreaterThan(100)
  })

  test('is found by its name from any process', async () => {
    const again = Lab.open('three')
    expect(again.host('host2').daemonPid).toBe(lab.host('host2').daemonPid)
    expect(again.report().pods).toHaveLength(6)
  })

  test('names its hosts when an unknown one is requested', async () => {
    expect((await refusal(Promise.resolve().then(() => lab.host('host9')))).oneLine).toContain('host1, host2, host3')
    expect((await refusal(lab.fault({ kind: 'cut', hosts: ['host9'] }))).code).toBe('usage')
  })

  test('cannot be brought up twice', async () => {
    const error = await refusal(Lab.up({ name: 'three' }))
    expect(error.oneLine).toMatch(/is already up.*lab down --name three/)
    expect(await lab.ping('pod1.1', 'pod2.1')).toMatchObject({ received: 1 })
  })

  describe('with faults', () => {
    test('a host that is cut off loses its packets, the others do not, and healing repairs it', async () => {
      await lab.fault({ kind: 'cut', hosts: ['host3'] })
      expect(await lab.ping('pod1.1', 'pod3.1', { waitMs: 2000 })).toMatchObject({ sent: 1, received: 0 })
      expect(await lab.ping('pod1.1', 'pod2.1')).toMatchObject({ received: 1 })
      await lab.heal('host3')
      expect(await lab.ping('pod1.1', 'pod3.1')).toMatchObject({ received: 1 })
      expect(lab.report().faults).toEqual([])
    })

    test('loss loses about the configured share', async () => {
      await lab.fault({ kind: 'loss', percent: 50 })
      const { sent, received } = await lab.ping('pod1.1', 'pod2.1', { count: 40, waitMs: 1000 })
      await lab.heal('loss')
      // Request and answer must pass: a quarter of 40, with a margin that chance rarely exceeds.
      expect(sent).toBe(40)
      expect(received).toBeLessThan(30)
    })

    test('duplication delivers packets twice', async () => {
      await lab.fault({ kind: 'duplicate', percent: 100 })
      // Repeated, because ping(8) with a count does not wait for late answers.
      const ping = async () => (await lab.exec('pod1.1', ['ping', '-c', '3', '-i', '0.1', '10.244.3.2'])).stdout
      await expect.poll(ping).toMatch(/3 received, \+\d+ duplicates/)
      await lab.heal()
    })

    test('a killed daemon is seen as dead, and healing starts it with the same lease', async () => {
      const before = lab.host('host1')
      await lab.fault({ kind: 'crash', host: 'host1' })
      expect(lab.host('host1')).toMatchObject({ alive: false, daemonPid: null, status: null })
      await lab.heal()
      const after = lab.host('host1')
      expect(after.daemonPid).not.toBe(before.daemonPid)
      expect(after.status).toMatchObject({ state: 'ready', lease: { subnet: '10.244.1.0/24' } })
      expect(await lab.ping('pod1.1', 'pod3.1')).toMatchObject({ received: 1 })
    })
  })
})

describe('a lab is removed completely', () => {
  test('when it is taken down, and again when it is down already', async () => {
    const lab = await Lab.up({ name: 'gone', ...KERNEL })
    const pids = lab.hosts.map((host) => host.daemon?.pid)
    const records = lab.hosts.map(({ namespace }) => `${inodeOf(namespace)}-1`)
    expect(readdirSync(REGISTRY_DIRECTORY)).toEqual(expect.arrayContaining(records))
    const textOf = (name: string) => JSON.parse(readFileSync(`${REGISTRY_DIRECTORY}/${name}`, 'utf8'))
    expect(records.map(textOf)).toEqual(
      pids.map((pid) => expect.objectContaining({ pid, identities: [expect.anything()] })),
    )
    await lab.fault({ kind: 'crash', host: 'host2' }) // a daemon that cannot remove its own record
    expect(await lab.down()).toEqual({ daemons: 1, namespaces: 5, files: true })
    expect(await traces('gone')).toEqual([])
    const left = existsSync(REGISTRY_DIRECTORY) ? readdirSync(REGISTRY_DIRECTORY) : []
    expect(left.filter((name) => records.includes(name))).toEqual([])
    expect(pids.filter((pid) => identify(pid!) !== null)).toEqual([])
    expect(await Lab.down('gone')).toEqual({ daemons: 0, namespaces: 0, files: false })
  })

  test('when a daemon does not start, whose last log lines are reported', async () => {
    const error = await refusal(Lab.up({ name: 'broken', ...KERNEL, daemonArguments: ['--no-such-flag'] }))
    expect(error.message).toMatch(/daemon of host\d exited during startup: .*--no-such-flag/)
    expect(await traces('broken')).toEqual([])
  })

  test('when it is interrupted while it comes up', async () => {
    const controller = new AbortController()
    const progress = (line: string) => {
      if (line.includes('daemons')) controller.abort(new Error('stopped'))
    }
    const error = await refusal(Lab.up({ name: 'halfway', ...KERNEL }, { progress, signal: controller.signal }))
    expect(error.message).toBe('stopped')
    expect(await traces('halfway')).toEqual([])
  })

  test('when it crashed: the next lab of that name removes what is left', async () => {
    downAtEnd('crashed')
    const first = await Lab.up({ name: 'crashed', ...KERNEL })
    ip('netns', 'delete', first.host('host1').namespace)
    const lines: string[] = []
    const second = await Lab.up({ name: 'crashed', ...KERNEL }, { progress: (line) => lines.push(line) })
    expect(lines[0]).toContain('1 of its namespaces are gone')
    expect(await withLongWaits(second).ping('pod1.1', 'pod2.1')).toMatchObject({ received: 1 })
    const survivors = first.hosts.filter((host) => identify(host.daemon!.pid) !== null)
    expect(survivors).toEqual([])
  })

  test('when the command that was to take it down was killed', async () => {
    downAtEnd('orphan')
    const script = `import { Lab } from '${new URL('../../../dist/src/learn/lab/lab.js', import.meta.url).href}'
      await Lab.up({ name: 'orphan', hosts: 1, pods: 0, kernel: ['host1'] }, { owned: true })
      process.kill(process.pid, 'SIGKILL')`
    const killed = await attempt([process.execPath, '--input-type=module', '-e', script], { timeoutMs: 50_000 })
    expect(killed.exitCode).toBe(137)
    const first = Lab.open('orphan').host('host1').daemonPid
    const lines: string[] = []
    await Lab.up({ name: 'orphan', ...ONE_HOST }, { progress: (line) => lines.push(line) })
    expect(lines[0]).toContain('the command that held it is gone')
    expect(identify(first!)).toBeNull()
  })

  test('and leaves another lab alone whose name has the same start', async () => {
    downAtEnd('twin2')
    const [first, second] = await Promise.all([
      Lab.up({ name: 'twin', ...ONE_HOST }),
      Lab.up({ name: 'twin2', ...KERNEL, direct: true }),
    ])
    await first.down()
    expect(await traces('twin')).toEqual([])
    expect(await withLongWaits(second).ping('pod1.1', 'pod2.1')).toMatchObject({ received: 1 })
  })
})

describe('underlays', () => {
  test.each(['uso', 'wire'] as const)(
    '%s has its offloads on every device, and passes packets',
    { tags: ['ethtool'] },
    async (underlay) => {
      downAtEnd('links')
      const lab = withLongWaits(await Lab.up({ name: 'links', ...KERNEL, underlay }))
      const feature = async (member: string, device: string, name: string) => {
        const shown = (await lab.exec(member, ['ethtool', '-k', device])).stdout
        return new RegExp(`^\\s*${name}: (on|off)`, 'm').exec(shown)?.[1]
      }
      for (const [member, device] of [
        ['host1', 'eth0'],
        ['switch', 'host2'],
      ] as const) {
        expect(await feature(member, device, 'tx-udp-segmentation')).toBe(underlay === 'uso' ? 'on' : 'off')
        expect(await feature(member, device, 'tx-checksumming')).toBe(underlay === 'uso' ? 'on' : 'off')
        expect(await feature(member, device, 'tcp-segmentation-offload')).toBe('off')
        expect(await feature(member, device, 'generic-receive-offload')).toBe(member === 'switch' ? 'off' : 'on')
      }
      expect(await lab.ping('pod1.1', 'pod2.1')).toMatchObject({ received: 1 })
    },
  )
})
