// Docker options that mk-docker-opts.sh writes over subnet.env: they stay, stay true, and have the daemon's lines beside them.
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../../dataplane/index.ts'
import { readSubnetEnv } from '../../../../src/cni/delegate-config.ts'
import { findFileFaults, publishSubnet } from '../../../../src/daemon/state/published-subnet.ts'
import { dockerOptions } from '../../../../src/model/state/docker-options.ts'
import { parseDotenv } from '../../../../src/model/state/subnet-file.ts'
import { formatSubnetFile, type SubnetFile } from '../../../../src/model/state/subnet-file-text.ts'
import { makeHost, RESYNC_MS, reassignSubnet, started } from '../../../support/host/agent-host.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const KEY = 'DOCKER_NETWORK_OPTIONS'
const NODE: SubnetFile = {
  network: parsePrefix('10.244.0.0/16'),
  subnet: parsePrefix('10.244.7.0/24'),
  ipv6Network: null,
  ipv6Subnet: null,
  mtuBytes: 1450,
  ipMasq: false,
}

/** Returns what the script makes of a file: `dockerOptions` has the same bytes. */
function scriptOutput(text: string, environment: Record<string, string> = {}): string {
  return dockerOptions(text, environment, { individual: true, combined: true, key: KEY, ipMasq: true })
}

function runScript(path: string, environment: Record<string, string> = {}): string {
  const options = scriptOutput(readFileSync(path, 'utf8'), environment)
  writeFileSync(path, options)
  return options
}

function published(node = NODE) {
  const files = { subnetFile: `${temporaryDirectory()}/subnet.env` }
  publishSubnet(files, node)
  return { files, path: files.subnetFile, text: () => readFileSync(files.subnetFile, 'utf8') }
}

test('a running node adds its lines to the options without a resync or a warning, and the CNI plugin reads them', async () => {
  const host = makeHost()
  const { agent } = await started(host)
  const own = host.env()
  const forPods = readSubnetEnv(host.subnetFile)
  const options = runScript(host.subnetFile)
  await expect.poll(() => host.clock.advance(0).then(() => host.env())).toBe(options + own)
  await host.clock.advance(3 * RESYNC_MS)
  expect(host.env()).toBe(options + own)
  expect(agent.state).toBe('ready')
  expect(host.log.of('published-file-restored')).toEqual([])
  expect(readSubnetEnv(host.subnetFile)).toEqual(forPods)
})

test('the options outlive restarts, and do not grow when the script runs after each', async () => {
  const host = makeHost()
  let { agent } = await started(host)
  const options = parseDotenv(runScript(host.subnetFile)).get(KEY)
  for (let restart = 0; restart < 3; restart++) {
    await agent.stop('keep')
    agent = (await started(host)).agent
    expect(parseDotenv(host.env()!).get(KEY)).toBe(options)
    expect(host.env()).toContain('FLANNEL_NETWORK=')
    runScript(host.subnetFile)
  }
  expect(host.log.of('subnet-file-stale')).toEqual([])
})

test('a lost lease takes the options with it', async () => {
  const host = makeHost()
  const { agent } = await started(host)
  runScript(host.subnetFile)
  await host.clock.advance(RESYNC_MS)
  reassignSubnet(host, agent)
  await agent.lost
  await host.clock.advance(RESYNC_MS)
  expect(host.env()).toBeNull()
})

test.each([
  ['keeps the subnet of Docker, if it lies in the network', '10.244.177.1/24', true],
  ['removes the options of another network', '10.9.177.1/24', false],
])('a start with the file that flanneld and the script have left %s', async (_, bip, isKept) => {
  const host = makeHost()
  mkdirSync(dirname(host.subnetFile), { recursive: true })
  writeFileSync(host.subnetFile, `${KEY}=" --bip=${bip} --ip-masq=true --mtu=1450"\n`)
  await started(host)
  expect(host.env()!.includes(`FLANNEL_SUBNET=${bip}\n`)).toBe(isKept)
  expect(host.env()!.includes('--bip=')).toBe(isKept)
})

test.each<[string, Partial<SubnetFile>]>([
  ['subnet', { subnet: parsePrefix('10.244.9.0/24') }],
  ['MTU', { mtuBytes: 1370 }],
  ['masquerading', { ipMasq: true }],
])("the options follow a changed %s, and keep the operator's own", (_, change) => {
  const { files, path, text } = published()
  const environment = { [KEY]: '--dns 192.0.2.53 --dns 192.0.2.54', DOCKER_OPT_LOG: '--log-level=warn' }
  runScript(path, environment)
  publishSubnet(files, NODE)
  runScript(path, environment)
  const changed = { ...NODE, ...change }
  publishSubnet(files, changed)
  const own = formatSubnetFile(changed)
  expect(text()).toBe(own + scriptOutput(own, environment))
  expect(findFileFaults(files, changed)).toEqual([])
})

test('a node without IPv4 has no --bip', () => {
  const { files, path, text } = published()
  runScript(path)
  publishSubnet(files, { ...NODE, network: null, subnet: null })
  expect(parseDotenv(text()).get(KEY)).toBe(' --ip-masq=true --mtu=1450')
  expect(text()).not.toContain('--bip')
})

test.each([0, 1])(
  'no line is lost when the daemon writes while the script has the file open, after %i lines',
  (count) => {
    const { files, path, text } = published()
    const lines = scriptOutput(text()).split(/(?<=\n)/)
    const first = lines.slice(0, count).join('')
    const later = lines.slice(count).join('')
    writeFileSync(path, first)
    const fd = openSync(path, 'a')
    publishSubnet(files, NODE)
    writeFileSync(fd, later)
    closeSync(fd)
    expect(findFileFaults(files, NODE)).toEqual([])
    expect(text()).toBe(first + formatSubnetFile(NODE) + later)
  },
)

test('a stale --bip is a fault, and a line that is no option does not stay', () => {
  const { files, path, text } = published()
  const wanted = text() + scriptOutput(text())
  for (const damaged of [wanted.replaceAll('--bip=10.244.7.', '--bip=10.244.8.'), `${wanted}OTHER="x"\n`]) {
    writeFileSync(path, damaged)
    expect(findFileFaults(files, NODE)).toHaveLength(1)
    publishSubnet(files, NODE)
    expect(text()).toBe(wanted)
  }
})

test('--docker-opts-file may name subnet.env itself', async () => {
  const host = makeHost()
  const { agent } = await started(host, { dockerOptsFile: host.subnetFile })
  await host.clock.advance(RESYNC_MS)
  const values = parseDotenv(host.env()!)
  expect(values.get('DOCKER_OPTS')).toContain(`--bip=${values.get('FLANNEL_SUBNET')}`)
  expect(agent.state).toBe('ready')
  expect(host.log.of('published-file-restored')).toEqual([])
})
