// Our rules in firewalld: one zone and three policies, so that no zone of the operator changes. Policies need version 0.9.

import { existsSync, rmSync } from 'node:fs'
import { ipv4 } from '../../../dataplane/index.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { attempt, isInstalled, run } from '../../host/command.ts'
import { ENGINE_LIMIT } from '../../host/container-engine.ts'
import { isDockerBridge } from '../../host/engine-bridges.ts'
import type { Passage } from '../../host/firewall/remedy/passage.ts'
import { isFlannelDevice } from '../../host/links.ts'
import { setupError } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import type { ManagedFirewall } from './managed-firewall.ts'

/** A policy cannot match a device, so the devices of pods need a zone. Otherwise any neighbour could pose as a pod. */
const ZONE = 'flannelette'
const OVERLAY_DEVICES = 'flannel+'
/** By the packets that they accept: those for this host, those from pods, and those of direct routes. */
const POLICIES = { host: 'flannelette-host', pods: 'flannelette-pods', routes: 'flannelette-lan' } as const
/** A policy with a positive priority follows the rules of the zones, so a rule of the operator that denies comes first. */
const PRIORITY = 30_000

const OBJECTS = [
  { kind: 'zone', name: ZONE, file: `/etc/firewalld/zones/${ZONE}.xml`, lists: ['interface'] },
  ...Object.values(POLICIES).map((name) => ({
    kind: 'policy',
    name,
    file: `/etc/firewalld/policies/${name}.xml`,
    lists: ['ingress-zone', 'rich-rule'],
  })),
]

/** One entry of a list of our zone or of a policy. */
export interface Setting {
  readonly object: string
  readonly list: string
  readonly value: string
}

export interface Zones {
  readonly defaultZone: string
  /** By interface. */
  readonly assigned: ReadonlyMap<string, string>
}

const firewallCmd = (...words: readonly string[]): Promise<string> => run(['firewall-cmd', ...words])

/** A policy names the zones of our devices and not ANY, which would also admit a source that the operator has put into `drop`. */
export function firewalldSettings(passages: readonly Passage[], { defaultZone, assigned }: Zones): Setting[] {
  const underlay = passages.filter(({ kind }) => kind === 'tunnel' || kind === 'store').map((one) => one.inputDevice)
  const isDirect = ({ kind, inputDevice = '', outputDevice = '' }: Passage) =>
    kind === 'pods' && !isFlannelDevice(inputDevice) && !isFlannelDevice(outputDevice)
  const bridges = passages.filter(({ kind }) => kind === 'outside' || kind === 'dns' || kind === 'local')
  const isOfPods = (device: string) =>
    isFlannelDevice(device) || (!underlay.includes(device) && bridges.some((one) => one.inputDevice === device))
  const settings = passages.flatMap((passage): Setting[] => {
    const { direction, inputDevice: device = '' } = passage
    // Docker puts its bridges into its own zone, which accepts everything, and does not start if another zone has one.
    if (isDockerBridge(device)) return []
    const member = isFlannelDevice(device) ? OVERLAY_DEVICES : device
    const zone = assigned.get(device) ?? assigned.get(member) ?? (isOfPods(device) ? ZONE : defaultZone)
    const forwarding = isDirect(passage) && !isOfPods(device) ? POLICIES.routes : POLICIES.pods
    const object = direction === 'input' ? POLICIES.host : forwarding
    return [
      ...(zone === ZONE ? [{ object: ZONE, list: 'interface', value: member }] : []),
      { object, list: 'ingress-zone', value: zone },
      { object, list: 'rich-rule', value: richRule(passage) },
    ]
  })
  return [...new Map(settings.map((setting) => [JSON.stringify(setting), setting])).values()]
}

/** In the form in which firewalld lists it. */
function richRule({ family, sources: [source], destinations: [destination], protocol, port }: Passage): string {
  const words = [
    `rule family="${family}"`,
    source && `source address="${source}"`,
    destination && `destination address="${destination}"`,
    protocol === 'ipip'
      ? `protocol value="${ipv4.PROTOCOL_IPIP}"`
      : protocol && `port port="${port}" protocol="${protocol}"`,
    'accept',
  ]
  return words.filter(Boolean).join(' ')
}

async function readZones(): Promise<Zones> {
  const listed = await firewallCmd('--get-active-zones')
  const zones = listed.matchAll(/^(\S+).*\n\s+interfaces: (.*)$/gm)
  const assigned = [...zones].flatMap(([, zone, devices]) => devices!.split(' ').map((one) => [one, zone!] as const))
  return { defaultZone: (await firewallCmd('--get-default-zone')).trim(), assigned: new Map(assigned) }
}

/** Returns the entries of one list in the output of `--list-all`. Each rich rule has a line. */
function entriesIn(listing: string, list: string): string[] {
  if (list === 'rich-rule') return [...listing.matchAll(/^\s+(rule .*?)\s*$/gm)].map(([, rule]) => rule!)
  return (new RegExp(`^ +${list}s: (.*)$`, 'm').exec(listing)?.[1] ?? '').split(' ').filter(Boolean)
}

/** Returns whether a reload would discard a setting. Other programs assign interfaces and sources, and do so again. */
export function losesSettings(running: string, permanent: string): boolean {
  const settingsOf = (listing: string) =>
    listing.split(/\n(?=\S)/).flatMap((block) => {
      const lists = ['service', 'port', 'source-port', 'protocol', 'rich-rule']
      const entries = lists.flatMap((list) => entriesIn(block, list))
      const others = block.match(/masquerade: yes|^\s+port=.*/gm) ?? []
      const name = /^\S+/.exec(block)?.[0] ?? ''
      const sources = name === 'trusted' ? [] : entriesIn(block, 'source')
      return /^(docker|libvirt|nm-shared)/.test(name)
        ? []
        : [...entries, ...sources, ...others].map((entry) => `${name} ${entry}`)
    })
  const kept = new Set(settingsOf(permanent))
  return settingsOf(running).some((setting) => !kept.has(setting))
}

/** firewalld loads a new zone or policy only in a reload. Their lists change without one. */
async function createObjects(defaultZone: string, report: Report): Promise<void> {
  const loaded = (await firewallCmd('--get-policies')).split(/\s+/)
  if (OBJECTS.every(({ kind, name, file }) => existsSync(file) && (kind === 'zone' || loaded.includes(name)))) return
  for (const all of ['--list-all-zones', '--list-all-policies']) {
    if (!losesSettings(await firewallCmd(all), await firewallCmd('--permanent', all))) continue
    const remedy = steps(
      step('To keep those settings, make them permanent.', sh`firewall-cmd --runtime-to-permanent`),
      step('Or discard them.', sh`firewall-cmd --reload`),
    )
    throw setupError('firewalld needs a reload, which would discard settings that are not permanent', remedy)
  }
  for (const { kind, name, file } of OBJECTS) {
    if (!existsSync(file)) await firewallCmd('--permanent', `--new-${kind}=${name}`)
    const change = (...words: readonly string[]) => firewallCmd('--permanent', `--${kind}=${name}`, ...words)
    if (kind === 'policy') {
      await change(`--set-priority=${PRIORITY}`)
      await change(`--add-egress-zone=${name === POLICIES.host ? 'HOST' : 'ANY'}`)
    } else {
      // The devices leave the default zone, whose open ports pods may use.
      const listing = await firewallCmd('--permanent', `--zone=${defaultZone}`, '--list-all')
      for (const list of ['service', 'port', 'source-port', 'protocol', 'rich-rule']) {
        const options = entriesIn(listing, list).map((entry) => `--add-${list}=${entry}`)
        if (options.length > 0) await change(...options)
      }
    }
    report.changed(`created the ${kind} ${name} in firewalld`)
  }
  await firewallCmd('--reload')
  report.changed('reloaded firewalld')
  // The reload of firewalld 1 also removes the rules of published ports, and only Docker restores its own.
  if (isInstalled('podman') && existsSync('/run/containers')) {
    await attempt(['podman', 'network', 'reload', '--all'], ENGINE_LIMIT)
  }
}

async function applySettings(wanted: readonly Setting[], report: Report, keepsOthers: boolean): Promise<void> {
  for (const { kind, name, lists } of OBJECTS) {
    // The running settings come last, so a command that was killed in between finds its work unfinished.
    const listing = await attempt(['firewall-cmd', `--${kind}=${name}`, '--list-all'])
    for (const list of lists) {
      const present = entriesIn(listing.stdout, list)
      const values = wanted.filter((one) => one.object === name && one.list === list).map(({ value }) => value)
      const changes = [
        ['add', 'added to', values.filter((value) => !present.includes(value))],
        ['remove', 'removed from', keepsOthers ? [] : present.filter((value) => !values.includes(value))],
      ] as const
      for (const [verb, done, entries] of changes) {
        if (entries.length === 0) continue
        const words = [`--${kind}=${name}`, ...entries.map((entry) => `--${verb}-${list}=${entry}`)]
        await firewallCmd('--permanent', ...words)
        await firewallCmd(...words)
        const label = list === 'rich-rule' ? '' : `${list} `
        for (const entry of entries) report.changed(`${done} the ${kind} ${name}: ${label}${entry.replaceAll('"', '')}`)
      }
    }
  }
}

export const FIREWALLD: ManagedFirewall = {
  name: 'firewalld',
  isActive: async () => isInstalled('firewall-cmd') && (await attempt(['firewall-cmd', '--state'])).exitCode === 0,
  async open(passages, report, keepsOthers) {
    const zones = await readZones()
    await createObjects(zones.defaultZone, report)
    await applySettings(firewalldSettings(passages, zones), report, keepsOthers)
  },
  /** Needs no reload: until the next one, firewalld has the zone and the policies without any effect. */
  async close(report) {
    const present = OBJECTS.filter(({ file }) => existsSync(file))
    const isActive = present.length > 0 && (await this.isActive())
    if (isActive) await applySettings([], { ...report, changed() {} }, false)
    for (const { kind, name, file } of present.reverse()) {
      if (isActive) await firewallCmd('--permanent', `--delete-${kind}=${name}`)
      for (const path of [file, `${file}.old`]) rmSync(path, { force: true })
      report.changed(`removed the ${kind} ${name} from firewalld`)
    }
  },
}
