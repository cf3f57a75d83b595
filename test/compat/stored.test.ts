// This build opens what each release has stored, and continues its nodes.
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, test } from 'vitest'
import { JOURNAL_FILE } from '../../src/daemon/backend/extension/journal.ts'
import { EXERCISES } from '../../src/lab/exercise-catalog.ts'
import { Lab } from '../../src/lab/lab.ts'
import { hostFiles, labFiles } from '../../src/lab/lab-state.ts'
import type { Action } from '../../src/web/simulation/scenario.ts'
import { labOfBuild, whilePinging } from '../support/compat/lab-script.ts'
import {
  isSince,
  LAST_RELEASE,
  outputOfBuild,
  programOf,
  RELEASE_0_1_0,
  RELEASE_0_3_0,
  RELEASE_0_4_0,
  RELEASE_0_5_0,
  RELEASE_0_7_0,
  RELEASE_0_8_0,
  RELEASE_0_9_0,
  requireBuild,
  withLastRelease,
} from '../support/compat/releases.ts'
import { callPluginOf, filesIn, linkContent, recordAndOpen } from '../support/compat/stored.ts'
import { PAUSED_UNITS, runServiceScript } from '../support/compat/stored-by-package.ts'
import { LEASE_FILES, saveLeaseChanges, stateOfBuild } from '../support/compat/stored-lease-changes.ts'
import { ownersOfBuild } from '../support/compat/stored-names.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import {
  CONFIG,
  daemonArguments,
  type Host,
  leasesIn,
  RunningDaemon,
  readyDaemon,
  twoHosts,
  writeConfig,
} from '../support/lab/daemon-under-test.ts'
import { oneBenchmarkAtATime } from '../support/lab/one-benchmark.ts'
import { wireguardFlags } from '../support/lab/wireguard-hosts.ts'
import { ROOT } from '../support/rules/source-tree.ts'
import { browserUnderTest, PLAYGROUND_URL } from '../support/web/browser.ts'
import { chooseExercise, openPanel, perform, performInSidebar, press } from '../support/web/playground-controls.ts'

/** Runs daemons of a build until each knows the other, stops them, and returns the last status of the first. */
async function runAndStop(root: string, hosts: readonly Host[]) {
  const daemons = hosts.map((host) => new RunningDaemon(host, daemonArguments(host).with(1, programOf(root))))
  for (const daemon of daemons) await daemon.ready(1)
  const { status } = daemons[0]!
  for (const daemon of daemons) await daemon.end('SIGTERM')
  return status!
}

describe.each(withLastRelease(RELEASE_0_1_0))('version $version', (release) => {
  test('state directory and file store: the node keeps subnet, MAC and peers, also without its store', async (context) => {
    const hosts = twoHosts()
    const [host] = hosts
    const { lease, node, peers } = await runAndStop(requireBuild(release, context), hosts)
    const state = filesIn(host.stateDirectory, ['mac', 'lease.json', 'leases.json', 'status.json'])
    await recordAndOpen(release, 'state directory', state)
    const keys = leasesIn(host.store).map((key) => `subnets/${key}`)
    await recordAndOpen(release, 'file store', filesIn(host.store, ['config', ...keys]))
    const same = {
      lease: { subnet: lease!.subnet },
      node: { mac: node!.mac },
      peers: peers.map(({ subnet, publicIp, vtepMac }) => ({ subnet, publicIp, vtepMac })),
    }

    const daemon = await readyDaemon(host, 1)
    expect(daemon.status).toMatchObject(same)
    expect(daemon.warnings).toEqual([])
    await daemon.end('SIGTERM')

    for (const [name, text] of Object.entries(state)) writeFileSync(join(host.stateDirectory, name), text)
    rmSync(host.store, { recursive: true })
    const alone = new RunningDaemon(host, daemonArguments(host))
    await expect.poll(() => alone.status, { timeout: 60_000 }).toMatchObject(same)
  })

  test('extension journal: a peer that left during the upgrade is removed', async (context) => {
    const hosts = twoHosts()
    const [host] = hosts
    const removed = temporaryDirectory()
    const script = join(temporaryDirectory(), 'remove')
    writeFileSync(script, `#!/bin/sh\necho "$SUBNET" >${removed}/"$PUBLIC_IP"\n`, { mode: 0o755 })
    writeConfig(host.store, {
      ...CONFIG,
      Backend: { Type: 'extension', SubnetAddCommand: 'true', SubnetRemoveCommand: script },
    })
    const [peer] = (await runAndStop(requireBuild(release, context), hosts)).peers
    await recordAndOpen(release, 'extension journal', filesIn(host.stateDirectory, [JOURNAL_FILE]))
    rmSync(join(host.store, 'subnets', peer!.subnet.replace('/', '-')))
    await readyDaemon(host, 0, ['--allow-extension'])
    await expect.poll(() => filesIn(removed, readdirSync(removed))).toEqual({ [hosts[1].address]: `${peer!.subnet}\n` })
  })
})

describe.each(withLastRelease(RELEASE_0_3_0))('what version $version has just written', (release) => {
  const open = browserUnderTest()

  test('WireGuard key and supervisor claims: the node keeps its key, and the new supervisor ranks higher', async (context) => {
    const root = requireBuild(release, context)
    const [host] = twoHosts()
    const { stateDirectory } = host
    writeConfig(host.store, { ...CONFIG, Backend: { Type: 'wireguard' } })
    const files = [`--wireguard-key-file=${stateDirectory}/wgkey`, `--ready-file=${stateDirectory}/ready`]
    const words = daemonArguments(host, [...wireguardFlags(host), ...files, '--dataplane=userspace', '--supervise'])
    const start = async (name: string, argv: readonly string[]) => {
      const daemon = new RunningDaemon(host, ['env', `POD_NAME=${name}`, ...argv])
      await expect.poll(() => existsSync(`${stateDirectory}/ready`), { timeout: 60_000 }).toBe(true)
      return daemon
    }
    const claims = () => readdirSync(stateDirectory).filter((name) => name.startsWith('supervisor-'))
    const old = await start('old-pod', words.with(1, programOf(root)))
    // The supervisor proves its claim shortly after its daemon is ready.
    await expect.poll(() => filesIn(stateDirectory, claims())).toEqual({ 'supervisor-1-old-pod': '' })
    const key = filesIn(stateDirectory, ['wgkey', 'lease.json'])
    await recordAndOpen(release, 'WireGuard key', key)
    await recordAndOpen(release, 'supervisor claims', filesIn(stateDirectory, [...claims(), 'ready']))
    await old.end('SIGTERM')

    const next = await start('new-pod', words)
    expect(filesIn(stateDirectory, ['wgkey']).wgkey).toBe(key.wgkey)
    await expect.poll(() => claims().sort()).toEqual(['supervisor-1-old-pod', 'supervisor-2-new-pod'])
    await next.end('SIGTERM')
  })

  test('cloud route', async (context) => {
    await labOfBuild(requireBuild(release, context), 'cloud', '--backend', 'aws-vpc')
    const { stateDirectory } = hostFiles('cloud', 'host1')
    await expect.poll(() => readdirSync(stateDirectory)).toContain('cloud-route')
    const ofLab = filesIn(labFiles('cloud').directory, ['state.json', 'cloud.json'])
    await recordAndOpen(release, 'cloud route', {
      ...filesIn(stateDirectory, ['cloud-route', 'lease.json']),
      ...ofLab,
    })
    expect(await outputOfBuild(ROOT, 'lab', 'status', '--name', 'cloud')).toContain(
      Lab.open('cloud').host('host1').subnet,
    )
    await outputOfBuild(ROOT, 'lab', 'restart', 'host1', '--name', 'cloud')
    await outputOfBuild(ROOT, 'lab', 'ping', 'all', '--name', 'cloud')
  })

  test('playground link', async (context) => {
    const root = requireBuild(release, context)
    const opensOnTour = isSince(release, RELEASE_0_4_0)
    const url = pathToFileURL(join(root, 'dist/web/playground/index.html')).href
    const earlier = await open(opensOnTour ? `${url}#view=map` : url)
    const actions: Action[] = [
      { kind: 'configure', host: 'host3', mtuBytes: 1200, vni: 7, port: 4789, sourceCheck: 'off' },
      { kind: 'edit-lease', host: 'host1', subnet: '10.244.77.0/24' },
      { kind: 'expire-lease', host: 'host2' },
      { kind: 'renew-lease', host: 'host2' },
      { kind: 'pod-source', pod: 'pod2.2', address: '10.9.9.9' },
      { kind: 'link', from: 'host3', to: '*', lossPercent: 1, isBlocked: true },
    ]
    const performInRelease = isSince(release, RELEASE_0_5_0) ? perform : performInSidebar
    for (const action of actions) await performInRelease(earlier, action)
    await press(earlier, 'Copy link')
    const hash = await earlier.evaluate<string>('location.hash')
    if (opensOnTour) await chooseExercise(earlier, EXERCISES.vni.title)
    else await (await openPanel(earlier, 'Exercises')).getByRole('button').nth(2).click()
    await press(earlier, 'Copy link')
    const exerciseHash = await earlier.evaluate<string>('location.hash')
    const { SIMULATED_EXERCISES } = await import(join(root, 'dist/src/web/simulation/exercises.js'))
    await recordAndOpen(release, 'playground link', { hash, exerciseHash, exercise: SIMULATED_EXERCISES[2] })

    // One more action shows that the page holds the scenario of the link, and not only its address.
    const page = await open(PLAYGROUND_URL + hash)
    const added: Action = { kind: 'renew-lease', host: 'host1' }
    await perform(page, added)
    await press(page, 'Copy link')
    const { scenario } = linkContent(hash)
    const shared = linkContent(await page.evaluate<string>('location.hash')).scenario
    expect(shared).toEqual({ ...scenario, actions: [...scenario.actions, added] })
  })
})

test('the changes that 0.8.0 keeps beside a large leases.json count until another version replaces that file', async (context) => {
  const directory = temporaryDirectory()
  const earlier = await stateOfBuild(requireBuild(RELEASE_0_7_0, context), directory)
  const current = await stateOfBuild(ROOT, directory)
  const base = await saveLeaseChanges(requireBuild(RELEASE_0_8_0, context), directory)
  await recordAndOpen(RELEASE_0_8_0, 'changes of the leases', filesIn(directory, LEASE_FILES))

  expect(earlier.readLeases()).toEqual(base)
  await earlier.writeLeases(base.slice(0, -1))
  expect(current.readLeases()).toEqual(base.slice(0, -1))
})

// These tests do no more than open what they record. For earlier releases test/releases.test.ts does that with the samples.
describe(`what the last release, ${LAST_RELEASE.version}, has just written`, () => {
  test('CNI data', async (context) => {
    const dataDir = temporaryDirectory()
    callPluginOf(requireBuild(LAST_RELEASE, context), 'ADD', dataDir)
    await recordAndOpen(LAST_RELEASE, 'CNI data', filesIn(dataDir, ['pod1']))
  })

  test('paused units', async (context) => {
    const hostRoot = temporaryDirectory()
    await runServiceScript(requireBuild(LAST_RELEASE, context), hostRoot, 'pausing')
    await recordAndOpen(LAST_RELEASE, 'paused units', filesIn(hostRoot, [PAUSED_UNITS]))
  })

  test('owners of names', { tags: ['jq'] }, async (context) => {
    await recordAndOpen(RELEASE_0_9_0, 'owners of names', await ownersOfBuild(requireBuild(RELEASE_0_9_0, context)))
  })

  test('trace file and lab state', async (context) => {
    const root = requireBuild(LAST_RELEASE, context)
    await labOfBuild(root, 'traced')
    const { stateDirectory } = hostFiles('traced', 'host1')
    const trace = outputOfBuild(
      root,
      'trace',
      '--state-dir',
      stateDirectory,
      '-c',
      '2',
      '--for',
      '60s',
      '-o',
      'json',
      'icmp',
    )
    await recordAndOpen(LAST_RELEASE, 'trace file', { 'trace.jsonl': await whilePinging('traced', trace) })
    await outputOfBuild(root, 'lab', 'fault', 'loss', '1', '--name', 'traced')
    await recordAndOpen(LAST_RELEASE, 'lab state', filesIn(labFiles('traced').directory, ['state.json']))
  })
})

describe(`what a benchmark of the last release, ${LAST_RELEASE.version}, has just written`, () => {
  oneBenchmarkAtATime()

  test('bench result', async (context) => {
    const root = requireBuild(LAST_RELEASE, context)
    const path = join(temporaryDirectory(), 'result')
    const words = '--contestant ours --measure rtt --underlay veth --rounds 1 --time 1'.split(' ')
    await outputOfBuild(root, 'bench', ...words, '--save', path)
    await recordAndOpen(LAST_RELEASE, 'bench result', {
      'result.json': readFileSync(`${path}.json`, 'utf8'),
      'compared.json': await outputOfBuild(root, 'bench', 'compare', `${path}.json`, `${path}.json`, '-o', 'json'),
    })
  })
})
