// The operations of the CNI plugin against a delegate that records its calls.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { runPlugin } from '../../../src/cni/plugin.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { SUBNET_ENV, stubDelegate } from '../../support/kubernetes/cni-runtime.ts'

const IPV6_LINES = 'FLANNEL_IPV6_NETWORK=fc00::/48\nFLANNEL_IPV6_SUBNET=fc00::1/64\n'
const FAIL = `echo '{"code":11,"msg":"busy","details":"later"}'; exit 1`

function host(subnetEnv: string | null = SUBNET_ENV, script = `echo '{"ips":[]}'`) {
  const directory = temporaryDirectory()
  const subnetFile = `${directory}/subnet.env`
  const dataDir = `${directory}/data`
  if (subnetEnv !== null) writeFileSync(subnetFile, subnetEnv)
  const calls = stubDelegate(directory, 'bridge', script)
  const id = directory.slice(-6).replace(/^\W/, 'c')
  const run = async (command: string, more: object | string = {}, variables: Record<string, string> = {}) => {
    const environment = {
      PATH: process.env.PATH,
      CNI_COMMAND: command,
      CNI_CONTAINERID: id,
      CNI_NETNS: '/ns',
      CNI_IFNAME: 'eth0',
      CNI_PATH: `/nowhere:${directory}`,
      ...variables,
    }
    const input =
      typeof more === 'string'
        ? more
        : JSON.stringify({ name: 'cni-flannel', type: 'flannel', subnetFile, dataDir, ...more })
    const { output, notices, exitCode } = await runPlugin(environment, () => input)
    return { exitCode, ...(notices.length > 0 && { notices }), ...JSON.parse(output || '{}') }
  }
  const saved = () => (existsSync(dataDir) ? readdirSync(dataDir) : [])
  return { directory, subnetFile, dataDir, id, calls, run, saved }
}

describe('ADD', () => {
  test("saves and passes the config that flannel's plugin makes, and prints the delegate's result", async () => {
    const { run, calls, dataDir, id } = host()
    expect(await run('ADD')).toEqual({ exitCode: 0, ips: [] })
    const expected =
      '{"ipMasq":false,"ipam":{"ranges":[[{"subnet":"10.1.17.0/24"}]],"routes":[{"dst":"10.1.0.0/16"}],"type":"host-local"},"isGateway":true,"mtu":1472,"name":"cni-flannel","type":"bridge"}'
    expect([calls()[0]!.input, readFileSync(`${dataDir}/${id}`, 'utf8')]).toEqual([expected, expected])
    expect([dataDir, `${dataDir}/${id}`].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o600])
  })

  test('keeps the keys of the operator, replaces the ranges, and appends a route for each network', async () => {
    const { run, directory } = host(`${IPV6_LINES}${SUBNET_ENV.replace('/16', '/16,10.2.0.0/16,10.1.0.0/16')}`)
    const calls = stubDelegate(directory, 'ipvlan')
    const ipam = { type: 'other', unknown: 1, ranges: [1], routes: [{ dst: '10.96.0.0/12' }] }
    await run('ADD', {
      cniVersion: '0.3.1',
      runtimeConfig: { a: 1 },
      delegate: { type: 'ipvlan', mtu: 9000, ipMasq: true },
      ipam,
    })
    expect(calls()[0]!.config).toEqual({
      cniVersion: '0.3.1',
      name: 'cni-flannel',
      type: 'ipvlan',
      mtu: 9000,
      ipMasq: true,
      runtimeConfig: { a: 1 },
      ipam: {
        ...ipam,
        ranges: [[{ subnet: '10.1.17.0/24' }], [{ subnet: 'fc00::/64' }]],
        routes: ['10.96.0.0/12', '10.1.0.0/16', '10.2.0.0/16', 'fc00::/48'].map((dst) => ({ dst })),
      },
    })
  })

  test('reads its keys in any case, and merges objects of one key as Go does', async () => {
    const { run, calls, saved, subnetFile, dataDir, id } = host()
    const config = {
      CNIVersion: '0.3.1',
      NAME: 'net',
      subnetfile: subnetFile,
      DataDir: dataDir,
      Delegate: { isDefaultGateway: true, mtu: 1000 },
      delegate: { mtu: 1200 },
      IPAM: { routes: [{ dst: '10.96.0.0/12' }] },
      runtimeconfig: { a: 1 },
    }
    expect([await run('ADD', JSON.stringify(config)), saved()]).toEqual([{ exitCode: 0, ips: [] }, [id]])
    expect(calls()[0]!.config).toMatchObject({
      cniVersion: '0.3.1',
      name: 'net',
      isDefaultGateway: true,
      mtu: 1200,
      runtimeConfig: { a: 1 },
      ipam: { routes: [{ dst: '10.96.0.0/12' }, { dst: '10.1.0.0/16' }] },
    })
  })

  test("names a key that a default overrides in the delegate, as it does with flannel's plugin", async () => {
    const { notices } = await host().run('ADD', { delegate: { MTU: 1200, HairpinMode: true }, ipam: { Routes: [] } })
    expect(notices).toEqual([expect.stringContaining('"mtu" overrides "MTU"'), expect.stringContaining('"Routes"')])
  })

  test('reads a config with a comment and a trailing comma', async () => {
    const { run, calls, subnetFile, dataDir } = host()
    await run('ADD', `{ // pods\n"name": "net", "subnetFile": "${subnetFile}", "dataDir": "${dataDir}",}`)
    expect(calls()[0]!.config.name).toBe('net')
  })

  test('works without IPv4, and lets the delegate masquerade if the daemon does not', async () => {
    const { run, calls } = host(`${IPV6_LINES}FLANNEL_MTU=1430\nFLANNEL_IPMASQ=false\n`)
    await run('ADD')
    expect(calls()[0]!.config).toMatchObject({ ipMasq: true, ipam: { ranges: [[{ subnet: 'fc00::/64' }]] } })
  })

  test.each([
    [null, /subnet\.env is missing$/],
    [
      'foo=bar',
      /lacks FLANNEL_NETWORK, FLANNEL_IPV6_NETWORK, FLANNEL_SUBNET, FLANNEL_IPV6_SUBNET, FLANNEL_MTU, FLANNEL_IPMASQ$/,
    ],
    [SUBNET_ENV.replace('17.1/24', '17.1'), /invalid FLANNEL_SUBNET: "10.1.17.1"/],
    [SUBNET_ENV.replace('1472', '-1'), /invalid FLANNEL_MTU/],
  ])('asks to try again with the subnet.env %j', async (text, msg) => {
    const { run, saved } = host(text)
    expect(await run('ADD')).toMatchObject({ exitCode: 1, code: 11, msg: expect.stringMatching(msg) })
    expect(saved()).toEqual([])
  })

  test.each<[object | string, Record<string, string>, number]>([
    ['{', {}, 6],
    ['[]', {}, 6],
    [{ cniVersion: '2.0.0' }, {}, 1],
    [{ name: '' }, {}, 7],
    [{ delegate: 'x' }, {}, 7],
    [{ delegate: { type: 1 } }, {}, 7],
    [{ delegate: { type: '../sh' } }, {}, 7],
    [{ delegate: { name: 'x' } }, {}, 7],
    [{ delegate: { ipam: {} } }, {}, 7],
    [{ delegate: { type: 'absent' } }, {}, 999],
    [{ dataDir: '/dev/null/x' }, {}, 5],
    [{ dataDir: '/proc/absent/x' }, {}, 5],
    [{}, { CNI_CONTAINERID: '../x' }, 4],
    [{}, { CNI_IFNAME: 'a/b' }, 4],
    [{}, { CNI_NETNS: '' }, 4],
    [{}, { CNI_COMMAND: 'toString' }, 4],
  ])('fails for %j and %j with code %i', async (config, variables, code) => {
    const { run, calls } = host()
    expect(await run('ADD', config, variables)).toMatchObject({
      exitCode: 1,
      code,
      msg: expect.any(String),
      cniVersion: expect.any(String),
    })
    expect(calls()).toEqual([])
  })

  test.each([
    [FAIL, { code: 11, msg: 'bridge: busy', details: 'later' }],
    ['yes 2>&-', { code: 999, msg: 'bridge printed more than 4 MiB' }],
    ['kill -9 $$', { code: 999, msg: 'bridge ended with SIGKILL' }],
  ])('reports the failure of the delegate, and keeps the config: %s', async (script, error) => {
    const { run, saved, id } = host(SUBNET_ENV, script)
    expect([await run('ADD'), saved()]).toMatchObject([error, [id]])
  })
})

describe('DEL', () => {
  test('passes the saved config without subnet.env, and keeps it until the delegate succeeds', async () => {
    const { run, calls, saved, directory, subnetFile, id } = host()
    await run('ADD')
    rmSync(subnetFile)
    stubDelegate(directory, 'bridge', FAIL)
    expect([await run('DEL'), saved()]).toMatchObject([{ code: 11 }, [id]])
    stubDelegate(directory, 'bridge')
    expect([await run('DEL', {}, { CNI_NETNS: '' }), saved()]).toEqual([{ exitCode: 0 }, []])
    expect(new Set(calls().map(({ input }) => input)).size).toBe(1)
  })

  test.each(
    [null, '', '{"ipMasq":fal', 'null'].flatMap((text) => [
      [text, SUBNET_ENV],
      [text, null],
    ]),
  )('runs the delegate with the saved config %j and the subnet.env %j', async (text, subnetEnv) => {
    const { run, calls, saved, dataDir, id } = host(subnetEnv)
    mkdirSync(dataDir)
    if (text !== null) writeFileSync(`${dataDir}/${id}`, text!)
    expect([await run('DEL'), saved()]).toEqual([{ exitCode: 0 }, []])
    expect(calls()).toMatchObject([{ command: 'DEL', config: { name: 'cni-flannel', ipam: { type: 'host-local' } } }])
  })

  test('of one interface leaves another one of the container', async () => {
    const { run, saved, id } = host()
    for (const CNI_IFNAME of ['eth0', 'net1']) await run('ADD', {}, { CNI_IFNAME })
    await run('DEL')
    expect(saved()).toEqual([`${id}@net1`])
  })

  test.each([{ name: 'x' }, { type: 'absent' }, { type: '../sh' }])(
    'succeeds after an ADD that could not run the delegate %j',
    async (delegate) => {
      const { run, saved } = host()
      await run('ADD', { delegate })
      expect([await run('DEL', { delegate }), saved()]).toEqual([{ exitCode: 0 }, []])
    },
  )
})

describe('the other operations', () => {
  const NEWEST = { cniVersion: '1.1.0' }

  test('VERSION answers with the version of the request', async () => {
    expect(await host().run('VERSION', '{"cniVersion":"0.4.0"}')).toMatchObject({
      cniVersion: '0.4.0',
      supportedVersions: expect.arrayContaining(['0.3.1', '0.4.0', '1.0.0', '1.1.0']),
    })
  })

  test.each([
    ['CHECK', '0.3.1'],
    ['STATUS', '1.0.0'],
    ['GC', '1.0.0'],
  ])('%s does not exist in %s', async (command, cniVersion) => {
    expect(await host().run(command, { cniVersion })).toMatchObject({ code: 1, cniVersion })
  })

  test('CHECK passes the result to the delegate, and fails for an unknown pod and for one of a previous subnet', async () => {
    const { run, calls, subnetFile } = host()
    const config = { ...NEWEST, prevResult: { ips: [] } }
    expect(await run('CHECK', config)).toMatchObject({ code: 3 })
    await run('ADD', NEWEST)
    expect([await run('CHECK', config), calls()[1]]).toMatchObject([{ exitCode: 0 }, { command: 'CHECK', config }])
    writeFileSync(subnetFile, SUBNET_ENV.replace('17', '18'))
    expect(await run('CHECK', config)).toMatchObject({ exitCode: 1, details: 'Recreate the pod.' })
  })

  test('STATUS is 50 without subnet.env, else that of the delegate', async () => {
    expect(await host(null).run('STATUS', NEWEST)).toMatchObject({ code: 50 })
    expect(await host().run('STATUS', NEWEST, { CNI_CONTAINERID: '' })).toEqual({ exitCode: 0 })
    expect(await host(SUBNET_ENV, FAIL.replace('11', '51')).run('STATUS', NEWEST)).toMatchObject({ code: 51 })
  })

  test('GC without a list of attachments deletes nothing, and is forwarded without one', async () => {
    const { run, calls, saved, id } = host()
    await run('ADD', NEWEST)
    expect([await run('GC', NEWEST), saved()]).toEqual([{ exitCode: 0 }, [id]])
    expect(calls().slice(1)).toMatchObject([{ command: 'GC', input: calls()[0]!.input }])
  })

  test('GC reads the attachments in any case', async () => {
    const { run, saved, id } = host()
    for (const CNI_CONTAINERID of [id, `${id}-stale`]) await run('ADD', NEWEST, { CNI_CONTAINERID, CNI_IFNAME: 'net1' })
    await run('GC', { ...NEWEST, 'CNI.dev/Valid-Attachments': [{ ContainerID: id, IfName: 'net1' }] })
    expect(saved()).toEqual([`${id}@net1`])
  })

  test('GC deletes the attachments of its network that are not valid, continues after a failure, and is forwarded', async () => {
    const { run, calls, saved } = host(SUBNET_ENV, `[ "$CNI_COMMAND$CNI_CONTAINERID" != DELgc-busy ] || { ${FAIL}; }`)
    for (const CNI_CONTAINERID of ['gc-busy', 'gc-stale', 'gc-valid']) await run('ADD', NEWEST, { CNI_CONTAINERID })
    await run('ADD', { ...NEWEST, name: 'other' }, { CNI_CONTAINERID: 'gc-other' })
    for (const list of ['all', [{ id: 'gc-valid' }]])
      expect(await run('GC', { ...NEWEST, 'cni.dev/valid-attachments': list })).toMatchObject({ code: 7 })
    const valid = { 'cni.dev/valid-attachments': [{ containerID: 'gc-valid', ifname: 'eth0' }] }
    expect(await run('GC', { ...NEWEST, ...valid }, { CNI_CONTAINERID: '', CNI_IFNAME: '' })).toMatchObject({
      code: 11,
    })
    expect(saved()).toEqual(['gc-busy', 'gc-other', 'gc-valid'])
    expect(calls().slice(4)).toMatchObject([
      { command: 'DEL' },
      { command: 'DEL', containerID: 'gc-stale', ifname: 'eth0' },
      { command: 'GC', config: valid },
    ])
  })
})
