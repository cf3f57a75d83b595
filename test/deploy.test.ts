// docs/deploy/ and the units: every file can be parsed and uses metrics and flags that exist, and systemd accepts the units.
import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { parse } from 'yaml'
import { runCommand } from '../src/cli/run.ts'
import { beatIntervalMs } from '../src/daemon/observe/systemd.ts'
import { ENGINE_ORDER_UNITS } from '../src/setup/services/units.ts'
import { METRIC_NAMES } from './support/docs/metric-names.ts'
import { temporaryDirectory } from './support/host/temporary-directory.ts'
import { projectFiles, textOf } from './support/rules/source-tree.ts'

const UNITS = ['flannelette.service', 'flanneld.service.d/flannelette.conf'].map(
  (name) => `src/build/package/systemd/${name}`,
)
const RELAY_UNIT = 'src/build/package/systemd/flannelette-multicast.service'

/** Names of metrics in a text that the daemon does not have; a histogram has three series. */
function unknownMetrics(text: string): string[] {
  const named = text.match(/\bflannelette_[a-z_]+/g) ?? []
  return named.filter((name) => !METRIC_NAMES.includes(name.replace(/(batch_packets)_(bucket|sum|count)$/, '$1')))
}

/** Settings of a unit file in order: `Service.Type` → its values. */
function settingsOf(text: string): Map<string, string[]> {
  const settings = new Map<string, string[]>()
  let section = ''
  for (const line of text.split('\n')) {
    section = /^\[(.+)\]$/.exec(line)?.[1] ?? section
    const [, name, value] = /^(\w+)=(.*)$/.exec(line) ?? []
    if (name !== undefined) settings.set(`${section}.${name}`, [...(settings.get(`${section}.${name}`) ?? []), value!])
  }
  return settings
}

describe('the dashboard', () => {
  const dashboard = JSON.parse(textOf('docs/deploy/grafana.json')) as {
    panels: { id: number; targets: { expr: string }[] }[]
  }

  test('queries every metric, and only metrics that exist', () => {
    const text = JSON.stringify(dashboard.panels)
    expect(unknownMetrics(text)).toEqual([])
    expect(METRIC_NAMES.filter((name) => !text.includes(name))).toEqual([])
  })

  test('has panels with an id and a query each', () => {
    expect(new Set(dashboard.panels.map(({ id }) => id)).size).toBe(dashboard.panels.length)
    expect(dashboard.panels.every(({ targets }) => targets.every(({ expr }) => balanced(expr)))).toBe(true)
  })
})

test('alert rules are complete, query metrics that exist, and have a description', () => {
  type Rule = { alert: string; expr: string; labels: { severity: string }; annotations: Record<string, string> }
  const { groups } = parse(textOf('docs/deploy/alerts.yaml')) as { groups: { name: string; rules: Rule[] }[] }
  const rules = groups.flatMap((group) => group.rules)
  expect(rules.length).toBeGreaterThan(5)
  for (const { alert, expr, labels, annotations } of rules) {
    expect(unknownMetrics(expr), alert).toEqual([])
    expect(balanced(expr), alert).toBe(true)
    expect(['info', 'warning', 'critical']).toContain(labels.severity)
    expect(Object.keys(annotations).sort()).toEqual(['description', 'summary'])
  }
})

test('docs/monitoring.md names only metrics of its table', () => {
  expect(METRIC_NAMES.length).toBeGreaterThan(15)
  expect(unknownMetrics(textOf('docs/monitoring.md'))).toEqual([])
})

describe.each(UNITS)('%s', (name) => {
  const settings = settingsOf(textOf(name))
  const command = settings.get('Service.ExecStart')!.at(-1)!

  test('has readiness notification from the daemon only, and a watchdog', () => {
    expect(settings.get('Service.Type')).toEqual(['notify'])
    expect(settings.get('Service.NotifyAccess')).toEqual(['main'])
    expect(beatIntervalMs(1000 * Number(settings.get('Service.WatchdogSec')))).toBe(5000)
  })

  test('takes over with the flags of a start at a reload', () => {
    expect(settings.get('Service.ExecReload')!.at(-1)).toBe(
      settings.get('Service.ExecStart')!.at(-1)!.replace(' run ', ' run --take-over --detach '),
    )
  })

  test('is killed after all containers when memory runs out', () => {
    expect(settings.get('Service.OOMScoreAdjust')).toEqual(['-999'])
  })

  test('keeps subnet.env over a restart', () => {
    expect(settings.get('Service.RuntimeDirectory')![0]).toMatch(/^flannel /)
    expect(settings.get('Service.RuntimeDirectoryPreserve')).toEqual(['yes'])
  })

  test('lets wireguard-go create its socket, and outlive the daemon', () => {
    expect(settings.get('Service.RuntimeDirectory')![0]!.split(' ')).toContain('wireguard')
    expect(settings.get('Service.KillMode')).toEqual(['process'])
  })

  test('starts the daemon with flags that exist', () => {
    expect(command).toContain(' flannelette run ')
    const flags = runCommand(
      async () => 0,
      () => {},
    ).options.map(({ long }) => long)
    for (const flag of command.match(/--[a-z-]+/g) ?? []) expect(flags).toContain(flag)
  })
})

test('the unit grants only the two capabilities of the network, and a read-only file system', () => {
  const settings = settingsOf(textOf(UNITS[0]!))
  for (const name of ['CapabilityBoundingSet', 'AmbientCapabilities']) {
    expect(settings.get(`Service.${name}`)).toEqual(['CAP_NET_ADMIN CAP_NET_RAW'])
  }
  expect(settings.get('Service.NoNewPrivileges')).toEqual(['yes'])
  expect(settings.get('Service.ProtectSystem')).toEqual(['strict'])
  expect(settings.get('Service.ReadWritePaths')).toEqual(['-/run/xtables.lock'])
  expect(settings.get('Service.RuntimeDirectory')).toEqual(['flannel flannelette wireguard'])
  expect(settings.get('Service.StateDirectory')).toEqual(['flannelette'])
  expect(settings.get('Service.ProtectHome')).toEqual(['yes'])
  expect(settings.get('Service.PrivateTmp')).toEqual(['yes'])
  expect(settings.get('Service.DevicePolicy')).toEqual(['closed'])
  expect(settings.get('Service.DeviceAllow')).toEqual(['/dev/net/tun rw'])
  // With the prefix `+` a command would run outside the sandbox.
  for (const name of ['ExecStart', 'ExecReload']) {
    const daemons = settings.get(`Service.${name}`)!.filter((command) => command.includes('flannelette run'))
    expect(daemons).toEqual([expect.stringMatching(/^\//)])
  }
})

test('the unit filters system calls, and has no setting that would keep /run writable beside its drop-in', () => {
  const settings = settingsOf(textOf(UNITS[0]!))
  expect(settings.get('Service.SystemCallFilter')).toEqual(['@system-service @mount'])
  expect(settings.get('Service.SystemCallErrorNumber')).toEqual(['EPERM'])
  for (const name of ['ProtectKernelTunables', 'ProtectProc', 'ProcSubset', 'MountAPIVFS']) {
    expect(settings.has(`Service.${name}`), name).toBe(false)
  }
})

test('the unit has no shell program, and supervises the daemon with the same text as the drop-in for flanneld', () => {
  const [unit, dropIn] = UNITS.map(textOf)
  expect(unit).not.toContain('/bin/sh')
  expect(unit).toContain(/^Type=notify$.*/ms.exec(dropIn!)![0])
})

test('the unit of the relay has the sandbox of the daemon, and does not repeat a start that cannot succeed', () => {
  const relay = settingsOf(textOf(RELAY_UNIT))
  const sandbox = settingsOf(`[Service]\n${/^# The sandbox of every host.*?\n\n/ms.exec(textOf(UNITS[0]!))![0]}`)
  const stricter = {
    'Service.RestrictAddressFamilies': ['AF_UNIX AF_INET AF_INET6 AF_NETLINK'],
    'Service.RestrictNamespaces': ['yes'],
    'Service.SystemCallFilter': ['@system-service'],
  }
  expect(Object.fromEntries(relay)).toMatchObject({ ...Object.fromEntries(sandbox), ...stricter })
  expect(relay.get('Service.ExecCondition')).toEqual(settingsOf(textOf(UNITS[0]!)).get('Service.ExecCondition'))
  expect(relay.get('Service.RestartPreventExitStatus')).toEqual(['2'])
})

test('only the two units of the limited wait are ordered before a container engine', () => {
  const ordering = projectFiles()
    .filter(({ path, text }) => path.startsWith('src/') && /\bBefore=.*(docker|podman-restart|kubelet)/.test(text))
    .map(({ path }) => basename(path))
  // service.sh removes the order from a unit that an earlier release has written.
  expect(ordering.filter((name) => name !== 'service.sh').sort()).toEqual([...ENGINE_ORDER_UNITS].sort())
})

test('the drop-in removes the old command before it sets the new one', () => {
  expect(settingsOf(textOf(UNITS[1]!)).get('Service.ExecStart')).toHaveLength(2)
  expect(settingsOf(textOf(UNITS[1]!)).get('Service.ExecStart')![0]).toBe('')
})

test('systemd accepts the units, and flanneld’s unit with the drop-in', (context) => {
  if (spawnSync('systemd-analyze', ['--version']).error !== undefined)
    context.skip('systemd-analyze is missing; on Debian: apt-get install systemd')
  const directory = temporaryDirectory()
  const own = join(directory, 'flannelette.service')
  writeFileSync(own, textOf(UNITS[0]!))
  expect(verify(own)).toBe('')
  const relay = join(directory, 'flannelette-multicast.service')
  writeFileSync(relay, textOf(RELAY_UNIT))
  expect(verify(relay)).toBe('')
  for (const name of ENGINE_ORDER_UNITS) {
    writeFileSync(join(directory, name), textOf(`src/build/package/systemd/${name}`))
    expect(verify(join(directory, name))).toBe('')
  }
  const flanneld = join(directory, 'flanneld.service')
  mkdirSync(`${flanneld}.d`)
  writeFileSync(`${flanneld}.d/flannelette.conf`, textOf(UNITS[1]!))
  writeFileSync(flanneld, '[Service]\nType=simple\nExecStart=/bin/true --old\n')
  expect(verify(flanneld)).toBe('')
  writeFileSync(own, textOf(UNITS[0]!).replace('Type=notify', 'Type=planted'))
  expect(verify(own)).toContain('planted')
})

function verify(unit: string): string {
  const { stderr } = spawnSync('systemd-analyze', ['verify', '--man=no', unit], { encoding: 'utf8' })
  // Complaints about other units of the machine do not count.
  const complaints = stderr.split('\n').filter((line) => /flannel/.test(line))
  return complaints.join('\n')
}

function balanced(expression: string): boolean {
  const open: string[] = []
  for (const character of expression.replace(/"[^"]*"/g, '')) {
    if ('([{'.includes(character)) open.push(character)
    else if (')]}'.includes(character) && '([{'.indexOf(open.pop() ?? '') !== ')]}'.indexOf(character)) return false
  }
  return open.length === 0
}
