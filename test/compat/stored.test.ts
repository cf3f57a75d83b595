// This build opens what each release has stored, and continues its nodes.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, test } from 'vitest'
import { JOURNAL_FILE } from '../../src/daemon/backend/extension/journal.ts'
import { hostFiles, labFiles } from '../../src/lab/lab-state.ts'
import type { Action } from '../../src/web/simulation/scenario.ts'
import { labOfBuild, whilePinging } from '../support/compat/lab-script.ts'
import {
  LAST_RELEASE,
  outputOfBuild,
  programOf,
  RELEASES,
  type Release,
  recordOnce,
  requireBuild,
} from '../support/compat/releases.ts'
import {
  callPluginOf,
  expectOpens,
  type Files,
  filesIn,
  linkContent,
  type StoredFormat,
  sampleName,
} from '../support/compat/stored.ts'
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
import { browserUnderTest, PLAYGROUND_URL } from '../support/web/browser.ts'
import { perform, press } from '../support/web/playground-controls.ts'

async function recordAndOpen(release: Release, format: StoredFormat, files: Files): Promise<void> {
  recordOnce(release, sampleName(format), `${JSON.stringify(files, null, 2)}\n`)
  await expectOpens(format, files)
}

/** Runs daemons of a build until each knows the other, stops them, and returns the last status of the first. */
async function runAndStop(root: string, hosts: readonly Host[]) {
  const daemons = hosts.map((host) => new RunningDaemon(host, daemonArguments(host).with(1, programOf(root))))
  for (const daemon of daemons) await daemon.ready(1)
  const { status } = daemons[0]!
  for (const daemon of daemons) await daemon.end('SIGTERM')
  return status!
}

describe.each(RELEASES)('version $version', (release) => {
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
    expect([daemon.status, daemon.warnings]).toMatchObject([same, [expect.stringContaining('allows only one queue')]])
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
    await readyDaemon(host, 0)
    await expect.poll(() => filesIn(removed, readdirSync(removed))).toEqual({ [hosts[1].address]: `${peer!.subnet}\n` })
  })

  test('lab state', async (context) => {
    const root = requireBuild(release, context)
    await labOfBuild(root, 'stored')
    await outputOfBuild(root, 'lab', 'fault', 'loss', '1', '--name', 'stored')
    await recordAndOpen(release, 'lab state', filesIn(labFiles('stored').directory, ['state.json']))
  })
})

describe(`formats that began with version ${LAST_RELEASE.version}`, () => {
  const open = browserUnderTest()

  test('CNI data', async (context) => {
    const dataDir = temporaryDirectory()
    callPluginOf(requireBuild(LAST_RELEASE, context), 'ADD', dataDir)
    await recordAndOpen(LAST_RELEASE, 'CNI data', filesIn(dataDir, ['pod1']))
  })

  test('trace file', async (context) => {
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
  })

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

  test('playground link', async (context) => {
    const root = requireBuild(LAST_RELEASE, context)
    const earlier = await open(pathToFileURL(join(root, 'dist/web/playground/index.html')).href)
    const actions: Action[] = [
      { kind: 'configure', host: 'host3', mtuBytes: 1200, vni: 7, port: 4789, sourceCheck: 'off' },
      { kind: 'edit-lease', host: 'host1', subnet: '10.244.77.0/24' },
      { kind: 'expire-lease', host: 'host2' },
      { kind: 'renew-lease', host: 'host2' },
      { kind: 'pod-source', pod: 'pod2.2', address: '10.9.9.9' },
      { kind: 'link', from: 'host3', to: '*', lossPercent: 1, isBlocked: true },
    ]
    for (const action of actions) await perform(earlier, action)
    await press(earlier, 'Copy link')
    const hash = await earlier.evaluate<string>('location.hash')
    await recordAndOpen(LAST_RELEASE, 'playground link', { hash })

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
