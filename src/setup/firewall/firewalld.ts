// Our rules in firewalld. Those for this host are rich rules with our priority, in the zone of the device. Forwarded packets need
// policies, and so version 0.9.

import { existsSync, rmSync } from 'node:fs'
import { ipv4 } from '../../../dataplane/index.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { attempt, isInstalled } from '../../host/command.ts'
import { ENGINE_LIMIT } from '../../host/container-engine.ts'
import { isDockerBridge } from '../../host/engine-bridges.ts'
import {
  type Configuration,
  keyOf,
  offline,
  permanent,
  readSettings,
  running,
  type Setting,
  without,
} from '../../host/firewall/firewalld-settings.ts'
import type { Passage } from '../../host/firewall/remedy/passage.ts'
import { isFlannelDevice } from '../../host/links.ts'
import { setupError } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import type { ManagedFirewall } from './managed-firewall.ts'
import { planCopy } from './zone-copy.ts'

/** A policy cannot match a device, so the devices of pods need a zone. Otherwise any neighbour could pose as a pod. */
const ZONE = 'flannelette'
const OVERLAY_DEVICES = 'flannel+'
/** With a positive priority, the operator's rules that deny come first. This one also marks a rule as ours. */
const PRIORITY = 24_790

/** firewalld signals each change on D-Bus, including one of the running configuration, which no file shows. */
const MONITOR = ['busctl', 'monitor', '--match=type=signal,sender=org.fedoraproject.FirewallD1'] as const

const OWN_ZONE = `zone ${ZONE}`
const FROM_PODS = 'policy flannelette-pods'
/** In firewalld 1, a policy for the default zone would miss an interface that no command has put into that zone. */
const DIRECT_ROUTES = 'policy flannelette-lan'
const OBJECTS = [OWN_ZONE, FROM_PODS, DIRECT_ROUTES]

export interface Zones {
  readonly defaultZone: string
  /** By interface. */
  readonly assigned: ReadonlyMap<string, string>
}

const optionOf = (object: string, verb = ''): string => `--${verb}${object.replace(' ', '=')}`
const fileOf = (object: string): string =>
  `/etc/firewalld/${object.replace('zone ', 'zones/').replace('policy ', 'policies/')}.xml`

export function firewalldSettings(passages: readonly Passage[], { defaultZone, assigned }: Zones): Setting[] {
  const bridges = passages.filter(({ kind }) => kind === 'outside' || kind === 'dns' || kind === 'local')
  const podDevices = [OVERLAY_DEVICES, ...bridges.map(({ inputDevice }) => inputDevice)]
  const settings = passages.flatMap((passage): Setting[] => {
    const { direction, inputDevice: device = '' } = passage
    // Docker puts its bridges into its own zone, which accepts everything, and does not start if another zone has one.
    if (isDockerBridge(device)) return []
    const member = isFlannelDevice(device) ? OVERLAY_DEVICES : device
    const isOfPods = podDevices.includes(member)
    const zone = assigned.get(device) ?? assigned.get(member) ?? (isOfPods ? ZONE : defaultZone)
    const ofDevice = zone === ZONE ? [{ object: OWN_ZONE, list: 'interface', value: member }] : []
    const rule = { list: 'rich-rule', value: richRule(passage) }
    if (direction === 'input') return [...ofDevice, { object: `zone ${zone}`, ...rule }]
    if (!isOfPods) return [{ object: DIRECT_ROUTES, ...rule }]
    return [...ofDevice, { object: FROM_PODS, list: 'ingress-zone', value: zone }, { object: FROM_PODS, ...rule }]
  })
  const always = [
    { object: OWN_ZONE, list: 'interface', value: OVERLAY_DEVICES },
    { object: FROM_PODS, list: 'ingress-zone', value: ZONE },
  ].filter(() => (assigned.get(OVERLAY_DEVICES) ?? ZONE) === ZONE)
  return without([...always, ...settings], [])
}

/** In the form in which firewalld lists it. */
function richRule({ family, sources: [source], destinations: [destination], protocol, port }: Passage): string {
  const words = [
    `rule priority="${PRIORITY}" family="${family}"`,
    source && `source address="${source}"`,
    destination && `destination address="${destination}"`,
    protocol === 'ipip'
      ? `protocol value="${ipv4.PROTOCOL_IPIP}"`
      : protocol && `port port="${port}" protocol="${protocol}"`,
    'accept',
  ]
  return words.filter(Boolean).join(' ')
}

function isOurs({ object, list, value }: Setting): boolean {
  if (list === 'rich-rule') return value.startsWith(`rule priority="${PRIORITY}" `)
  return (object === OWN_ZONE && list === 'interface') || (object === FROM_PODS && list === 'ingress-zone')
}

/** Returns a setting that a reload would discard. The programs that assign interfaces, or trust their networks, do so again. */
export function findUnsaved(now: readonly Setting[], saved: readonly Setting[]): Setting | undefined {
  const isRestored = ({ object, list }: Setting) =>
    list === 'interface' ||
    (object === 'zone trusted' && list === 'source') ||
    /^\w+ (docker|libvirt|netavark|nm-)/.test(object)
  return without(now, saved).find((setting) => !isRestored(setting) && !OBJECTS.includes(setting.object))
}

async function createObjects(report: Report): Promise<void> {
  for (const object of OBJECTS) {
    if (!existsSync(fileOf(object))) await permanent(optionOf(object, 'new-'))
    if (object !== OWN_ZONE) {
      await permanent(optionOf(object), `--set-priority=${PRIORITY}`)
      await permanent(optionOf(object), '--add-egress-zone=ANY')
    }
    if (object === DIRECT_ROUTES) await permanent(optionOf(object), '--add-ingress-zone=ANY')
    report.changed(`created the ${object} in firewalld`)
  }
}

/** Resolves with the changes in words. One call can change only one list. */
async function change(configuration: Configuration, verb: 'add' | 'remove', settings: Setting[]): Promise<string[]> {
  for (const key of new Set(settings.map(({ object, list }) => `${object} ${list}`))) {
    const same = settings.filter(({ object, list }) => `${object} ${list}` === key)
    await configuration(optionOf(same[0]!.object), ...same.map(({ list, value }) => `--${verb}-${list}=${value}`))
  }
  return settings.map(({ object, list, value }) => {
    const what = list === 'rich-rule' ? value.replace(/^rule (priority=\S+ )?|"/g, '') : `${list} ${value}`
    return `${verb === 'add' ? 'added to' : 'removed from'} the ${object}: ${what}`
  })
}

async function open(passages: readonly Passage[], report: Report, keepsOthers: boolean): Promise<void> {
  const [now, saved] = [await readSettings(running), await readSettings(permanent)]
  const defaultZone = (await running('--get-default-zone')).trim()
  const interfaces = now.filter(({ list }) => list === 'interface')
  const assigned = new Map(interfaces.map(({ object, value }) => [value, object.replace('zone ', '')]))
  const wanted = [
    ...firewalldSettings(passages, { defaultZone, assigned }),
    ...(keepsOthers ? saved.filter(isOurs) : []),
  ]
  const apply = async (configuration: Configuration, present: readonly Setting[]) => {
    const ofZone = (zone: string) => present.filter((setting) => setting.object === zone && !isOurs(setting))
    const copy = planCopy(ofZone(`zone ${defaultZone}`), ofZone(OWN_ZONE), OWN_ZONE)
    const closed = await change(configuration, 'remove', copy.stale)
    const added = await change(configuration, 'add', without([...wanted, ...copy.wanted], present))
    const removed = await change(configuration, 'remove', without(present.filter(isOurs), wanted))
    return [...closed, ...added, ...removed]
  }
  // firewalld loads a new zone or policy only in a reload. Their lists change without one.
  const isNew = !OBJECTS.every(
    (object) => existsSync(fileOf(object)) && now.some((setting) => setting.object === object),
  )
  if (isNew) {
    refuseReload(findUnsaved(now, saved))
    await createObjects(report)
  }
  for (const line of await apply(permanent, saved)) report.changed(line)
  if (!isNew) return void (await apply(running, now))
  await running('--reload')
  report.changed('reloaded firewalld')
  // The reload of firewalld 1 also removes the rules of published ports, and only Docker restores its own.
  if (isInstalled('podman') && existsSync('/run/containers')) {
    await attempt(['podman', 'network', 'reload', '--all'], ENGINE_LIMIT)
  }
}

function refuseReload(unsaved: Setting | undefined): void {
  if (unsaved === undefined) return
  const remedy = steps(
    step('To keep such settings, make them permanent.', sh`firewall-cmd --runtime-to-permanent`),
    step('Or discard them.', sh`firewall-cmd --reload`),
  )
  const message = `firewalld needs a reload, which would discard a setting that is not permanent (${keyOf(unsaved)})`
  throw setupError(message, remedy)
}

async function isActive(): Promise<boolean> {
  return isInstalled('firewall-cmd') && (await attempt(['firewall-cmd', '--state'])).exitCode === 0
}

/** Needs no reload: until the next one, firewalld has the zone and the policies without any effect. */
async function close(report: Report): Promise<void> {
  const objects = OBJECTS.filter((object) => existsSync(fileOf(object)))
  if (objects.length === 0 || !isInstalled('firewall-cmd')) return
  const isRunning = await isActive()
  const saved = isRunning ? permanent : offline
  const now = isRunning ? (await readSettings(running)).filter(({ list }) => list !== 'ingress-zone') : []
  await change(running, 'remove', now.filter(isOurs))
  const inOtherZones = (await readSettings(saved)).filter(({ object }) => !OBJECTS.includes(object))
  for (const line of await change(saved, 'remove', inOtherZones.filter(isOurs))) report.changed(line)
  for (const object of objects.reverse()) {
    await saved(optionOf(object, 'delete-'))
    rmSync(`${fileOf(object)}.old`, { force: true })
    report.changed(`removed the ${object} from firewalld`)
  }
}

export const FIREWALLD: ManagedFirewall = { name: 'firewalld', monitor: MONITOR, isActive, open, close }
