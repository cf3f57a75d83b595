// Rows of the fault table for the kernel and the daemon of one host.

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { usageError } from '../../../base/errors.ts'
import { attempt, run } from '../../../host/command.ts'
import { batch, batchEach } from '../../../host/ip.ts'
import { writeSetting } from '../../../host/sysctl.ts'
import { LAB_BACKEND_ROWS } from '../backends.ts'
import { readStatus } from '../daemon-process.ts'
import { hostFiles, type LabHost } from '../lab-state.ts'
import { UNDERLAY_INTERFACE } from '../plan.ts'
import type { FaultRows, FaultTarget } from './fault.ts'
import { onOneHost } from './fault.ts'
import { type FaultChain, protocolOf } from './rules.ts'

/** Addresses in the pod networks, in a subnet that no host of a lab has. */
const SPOOFED = { ip: '10.244.254.2', ip6: 'fd00:10:244:fe::2' } as const
/** Routing table and rule priority of the second path to the peers. */
const DETOUR_TABLE = 100

export const HOST_FAULTS: FaultRows<'firewall' | 'rp-filter' | 'spoof' | 'crash'> = {
  firewall: {
    ...onOneHost('firewall', 'host'),
    about: 'let the firewall of a host drop what it receives for its pods: the tunnel, and routed packets',
    symptom: 'The host answers pings, its pods do not. tcpdump on its eth0 shows the packets.',
    examples: [['host2', 'block the tunnel in one direction']],
    describe: ({ host }) => `${host}: firewall drops pod traffic`,
    chains: ({ host }, lab) => {
      const { backend, directRouting } = lab.options
      const drop = (hook: string, match: string) =>
        hostChain(lab.host(host), `${hook} priority 0`, [`${match} counter drop`], 'lost')
      const routed = drop('forward', `iifname "${UNDERLAY_INTERFACE}"`)
      const { tunnelMatch } = LAB_BACKEND_ROWS[backend]
      if (tunnelMatch === null) return [routed]
      return [drop('input', tunnelMatch), ...(directRouting ? [routed] : [])]
    },
  },
  'rp-filter': {
    ...onOneHost('rp-filter', 'host'),
    about: 'give a host a strict reverse-path filter, and a policy rule that routes to its peers without the tunnel',
    symptom:
      'IPv4 packets appear on the tunnel device and never on cni0. With rp_filter=2 they pass. The peers still drop the requests of its pods, which come without the tunnel.',
    examples: [['host2', 'drop packets of an asymmetric path']],
    describe: ({ host }) => `${host}: strict rp_filter, asymmetric path`,
    check: ({ host }, lab) => {
      const { backend, directRouting, family } = lab.options
      const hasTunnels = LAB_BACKEND_ROWS[backend].tunnelMatch !== null && !directRouting
      if (hasTunnels && family !== 'ipv6' && neighboursOf(lab, host).length > 0) return
      const remedy = 'Start a lab that uses none of --backend, --direct-routing, --routed and --family ipv6.'
      throw usageError(`the fault "rp-filter" needs an IPv4 tunnel between ${host} and a host on its link`, remedy)
    },
    inject: ({ host }, lab) => filterReversePath(lab, host),
    heal: ({ host }, lab) => restoreReversePath(lab, host),
    count: async ({ host }, lab) => {
      const packets = (await filteredPackets(lab.host(host))) - (savedFilter(lab, host)?.packets ?? 0)
      return [{ where: host, effect: 'lost', packets }]
    },
  },
  spoof: {
    ...onOneHost('spoof', 'host'),
    about: "give the packets of a host's pods a source address outside its lease",
    symptom:
      'Userspace peers drop them as inner-source-spoofed, and WireGuard drops them silently. Other peers deliver them, and the answers are lost.',
    examples: [['host1', `send from ${SPOOFED.ip}`]],
    describe: ({ host }) => `${host}: spoofed source addresses`,
    chains: (fault, lab) => {
      const host = lab.host(fault.host)
      const rules = [...new Set([host.subnet, host.ipv6Subnet ?? host.subnet])].map((subnet) => {
        const ip = protocolOf(subnet)
        return `oifname != { "cni0", "lo" } ${ip} saddr ${subnet} counter ${ip} saddr set ${SPOOFED[ip]}`
      })
      return [hostChain(host, 'postrouting priority srcnat + 1', rules, 'rewritten')]
    },
  },
  crash: {
    ...onOneHost('crash', 'host'),
    about: "kill a host's daemon (kill -9)",
    symptom: 'A host with the userspace dataplane stops forwarding. Others, also with WireGuard, keep their tables.',
    examples: [['host1', 'kill a daemon; its device and routes stay']],
    describe: ({ host }) => `${host}: daemon killed`,
    // Lab.heal starts every daemon that does not run, whatever ended it.
    inject: ({ host }, lab) => lab.killDaemon(host),
  },
}

function hostChain(host: LabHost, hook: string, rules: string[], effect: 'lost' | 'rewritten'): FaultChain {
  return { namespace: host.namespace, family: 'inet', hook, rules, counts: { where: host.name, effect } }
}

function neighboursOf(lab: FaultTarget, name: string): LabHost[] {
  return lab.hosts.filter((peer) => peer.name !== name && peer.router === lab.host(name).router)
}

/** The reverse-path filter of a host before the fault. */
interface SavedFilter {
  /** Values by their path below /proc/sys. */
  readonly settings: Record<string, string>
  readonly packets: number
}

function savedFilter(lab: FaultTarget, name: string): SavedFilter | null {
  const path = hostFiles(lab.name, name).savedFilter
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : null
}

async function filterReversePath(lab: FaultTarget, name: string): Promise<void> {
  const where = { namespace: lab.host(name).namespace }
  const device = readStatus(lab.name, name)?.node?.device ?? 'all'
  // The larger of both values applies (ip-sysctl.rst).
  const paths = ['all', device].map((scope) => `net/ipv4/conf/${scope}/rp_filter`)
  const saved: SavedFilter = { settings: {}, packets: await filteredPackets(lab.host(name)) }
  for (const path of paths) saved.settings[path] = await run(['cat', `/proc/sys/${path}`], where)
  writeFileSync(hostFiles(lab.name, name).savedFilter, JSON.stringify(saved))
  for (const path of paths) await writeSetting(path, 1, where)
  const routes = neighboursOf(lab, name).map(
    ({ subnet, underlayAddress }) => `route replace ${subnet} via ${underlayAddress} table ${DETOUR_TABLE}`,
  )
  await batch('ip', [...routes, `rule add priority ${DETOUR_TABLE} table ${DETOUR_TABLE}`], where)
}

async function restoreReversePath(lab: FaultTarget, name: string): Promise<void> {
  const where = { namespace: lab.host(name).namespace }
  await batchEach('ip', [`rule delete table ${DETOUR_TABLE}`, `route flush table ${DETOUR_TABLE}`], where)
  for (const [path, input] of Object.entries(savedFilter(lab, name)?.settings ?? {})) {
    await attempt(['tee', `/proc/sys/${path}`], { ...where, input }) // the device may be gone
  }
  rmSync(hostFiles(lab.name, name).savedFilter, { force: true })
}

async function filteredPackets({ namespace }: LabHost): Promise<number> {
  const counter = 'TcpExtIPReversePathFilter'
  return JSON.parse(await run(['nstat', '-aszj', counter], { namespace })).kernel[counter]
}
