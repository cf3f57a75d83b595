// Our rules in firewalld. Those for this host are rich rules with our priority, in the zone of the device. Forwarded packets need
// policies, and so version 0.9.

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
/** With a positive priority, the operator's rules that deny come first. This one also marks a rule as ours. */
const PRIORITY = 24_790

const OWN_ZONE = `zone ${ZONE}`
const FROM_PODS = 'policy flannelette-pods'
/** In firewalld 1, a policy for the default zone would miss an interface that no command has put into that zone. */
const DIRECT_ROUTES = 'policy flannelette-lan'
const OBJECTS = [OWN_ZONE, FROM_PODS, DIRECT_ROUTES]
const OPEN_PORTS = ['service', 'port', 'source-port', 'protocol', 'rich-rule']

/** One entry of a list. `object` is `zone NAME` or `policy NAME`. */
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

/** Runs a command on one of the two configurations of firewalld. */
type Configuration = (...words: readonly string[]) => Promise<string>

const running: Configuration = (...words) => run(['firewall-cmd', ...words])
const permanent: Configuration = (...words) => running('--permanent', ...words)
const offline: Configuration = (...words) => run(['firewall-offline-cmd', ...words])

const keyOf = ({ object, list, value }: Setting): string => `${object} ${list} ${value}`
const optionOf = (object: string, verb = ''): string => `--${verb}${object.replace(' ', '=')}`
const fileOf = (object: string): string =>
  `/etc/firewalld/${object.replace('zone ', 'zones/').replace('policy ', 'policies/')}.xml`

export function firewalldSettings(passages: readonly Passage[], { defaultZone, assigned }: Zones): Setting[] {
  const ofBridges = passages.filter(({ kind }) => kind === 'outside' || kind === 'dns' || kind === 'local')
  const isOfPods = (device: string) =>
    isFlannelDevice(device) || ofBridges.some(({ inputDevice }) => inputDevice === device)
  const settings = passages.flatMap((passage): Setting[] => {
    const { direction, inputDevice: device = '' } = passage
    // Docker puts its bridges into its own zone, which accepts everything, and does not start if another zone has one.
    if (isDockerBridge(device)) return []
    const member = isFlannelDevice(device) ? OVERLAY_DEVICES : device
    const zone = assigned.get(device) ?? assigned.get(member) ?? (isOfPods(device) ? ZONE : defaultZone)
    const ofDevice = zone === ZONE ? [{ object: OWN_ZONE, list: 'interface', value: member }] : []
    const rule = { list: 'rich-rule', value: richRule(passage) }
    if (direction === 'input') return [...ofDevice, { object: `zone ${zone}`, ...rule }]
    if (!isOfPods(device)) return [{ object: DIRECT_ROUTES, ...rule }]
    return [...ofDevice, { object: FROM_PODS, list: 'ingress-zone', value: zone }, { object: FROM_PODS, ...rule }]
  })
  const always = [
    { object: OWN_ZONE, list: 'interface', value: OVERLAY_DEVICES },
    { object: FROM_PODS, list: 'ingress-zone', value: ZONE },
  ].filter(() => (assigned.get(OVERLAY_DEVICES) ?? ZONE) === ZONE)
  return [...new Map([...always, ...settings].map((setting) => [keyOf(setting), setting])).values()]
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

/** Reads the output of `--list-all-zones` or `--list-all-policies`. */
export function parseSettings(kind: 'zone' | 'policy', listing: string): Setting[] {
  return listing.split(/\n(?=\S)/).flatMap((block) => {
    const object = `${kind} ${/^\S*/.exec(block)![0]}`
    const inLists = [...block.matchAll(/^ +([\w-]+?)s?: (.*)$/gm)].flatMap(([, list = '', values = '']) =>
      values.split(' ').map((value) => ({ object, list, value })),
    )
    // Each rich rule and each forwarded port has a line.
    const inLines = [...block.matchAll(/^\t(.*?) *$/gm)].map(([, value = '']) => ({
      object,
      list: value.startsWith('rule ') ? 'rich-rule' : 'forward-port',
      value,
    }))
    return [...inLists, ...inLines].filter(({ value }) => value !== '')
  })
}

async function readSettings(configuration: Configuration): Promise<Setting[]> {
  const [zones, policies] = await Promise.all([configuration('--list-all-zones'), configuration('--list-all-policies')])
  return [...parseSettings('zone', zones), ...parseSettings('policy', policies)]
}

function isOurs({ object, list, value }: Setting): boolean {
  if (list === 'rich-rule') return value.startsWith(`rule priority="${PRIORITY}" `)
  return (object === OWN_ZONE && list === 'interface') || (object === FROM_PODS && list === 'ingress-zone')
}

/** Returns a setting that a reload would discard. The programs that assign interfaces, or trust their networks, do so again. */
export function findUnsaved(now: readonly Setting[], saved: readonly Setting[]): Setting | undefined {
  const keys = new Set(saved.map(keyOf))
  const isRestored = ({ object, list }: Setting) =>
    list === 'interface' ||
    (object === 'zone trusted' && list === 'source') ||
    /^\w+ (docker|libvirt|netavark|nm-)/.test(object)
  return now.find((setting) => !keys.has(keyOf(setting)) && !isRestored(setting) && !OBJECTS.includes(setting.object))
}

async function createObjects(defaultZone: string, saved: readonly Setting[], report: Report): Promise<void> {
  for (const object of OBJECTS) {
    if (!existsSync(fileOf(object))) await permanent(optionOf(object, 'new-'))
    const change = (...words: readonly string[]) => permanent(optionOf(object), ...words)
    if (object === OWN_ZONE) {
      // The devices leave the default zone, whose open ports pods may use.
      const copied = saved.filter(
        (setting) => setting.object === `zone ${defaultZone}` && OPEN_PORTS.includes(setting.list) && !isOurs(setting),
      )
      await applySettings(
        permanent,
        [],
        copied.map((setting) => ({ ...setting, object })),
      )
    } else {
      await change(`--set-priority=${PRIORITY}`)
      await change('--add-egress-zone=ANY')
      if (object === DIRECT_ROUTES) await change('--add-ingress-zone=ANY')
    }
    report.changed(`created the ${object} in firewalld`)
  }
}

/** Adds what is missing, and then removes our other settings. Resolves with the changes. One call can change only one list. */
async function applySettings(
  configuration: Configuration,
  present: readonly Setting[],
  wanted: readonly Setting[],
): Promise<string[]> {
  const without = (all: readonly Setting[], others: readonly Setting[]) => {
    const keys = new Set(others.map(keyOf))
    return all.filter((setting) => !keys.has(keyOf(setting)))
  }
  const changes = [
    ['add', 'added to', without(wanted, present)],
    ['remove', 'removed from', without(present.filter(isOurs), wanted)],
  ] as const
  const lines: string[] = []
  for (const [verb, done, settings] of changes) {
    for (const key of new Set(settings.map(({ object, list }) => `${object} ${list}`))) {
      const same = settings.filter(({ object, list }) => `${object} ${list}` === key)
      await configuration(optionOf(same[0]!.object), ...same.map(({ list, value }) => `--${verb}-${list}=${value}`))
      for (const { object, list, value } of same) {
        const what = list === 'rich-rule' ? value.replace(/^rule \S+ |"/g, '') : `${list} ${value}`
        lines.push(`${done} the ${object}: ${what}`)
      }
    }
  }
  return lines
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
  // firewalld loads a new zone or policy only in a reload. Their lists change without one.
  const isNew = !OBJECTS.every(
    (object) => existsSync(fileOf(object)) && now.some((setting) => setting.object === object),
  )
  if (isNew) {
    refuseReload(findUnsaved(now, saved))
    await createObjects(defaultZone, saved, report)
  }
  const unique = [...new Map(wanted.map((setting) => [keyOf(setting), setting])).values()]
  for (const line of await applySettings(permanent, saved, unique)) report.changed(line)
  if (!isNew) return void (await applySettings(running, now, unique))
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
  throw setupError(
    `firewalld needs a reload, which would discard a setting that is not permanent (${keyOf(unsaved)})`,
    remedy,
  )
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
  if (isRunning)
    await applySettings(
      running,
      (await readSettings(running)).filter(({ list }) => list !== 'ingress-zone'),
      [],
    )
  const inOtherZones = (await readSettings(saved)).filter(({ object }) => !OBJECTS.includes(object))
  for (const line of await applySettings(saved, inOtherZones, [])) report.changed(line)
  for (const object of objects.reverse()) {
    await saved(optionOf(object, 'delete-'))
    rmSync(`${fileOf(object)}.old`, { force: true })
    report.changed(`removed the ${object} from firewalld`)
  }
}

export const FIREWALLD: ManagedFirewall = { name: 'firewalld', isActive, open, close }
