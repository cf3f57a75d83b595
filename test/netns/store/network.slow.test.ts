// `flannelette network` as a process, with an etcd of the operator.
// @module-tag etcd
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { status as daemonStatus } from '../../support/commands/doctor-facts.ts'
import { EtcdServer } from '../../support/etcd/etcd-server.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette, withEmptyRegistry } from '../../support/lab/daemon-under-test.ts'

const PSK = `${'q'.repeat(42)}A=`
const CONFIG = '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}'

test('a PSK from standard input reaches the etcd of the flags, and no output', async () => {
  const server = await EtcdServer.inTest()
  server.ctl('put', '/net/config', CONFIG)
  const network = (line: string, input = '') => {
    const [program, ...words] = flannelette()
    const flags = ['--etcd-endpoints', server.url, '--etcd-prefix', '/net']
    const result = spawnSync(program!, [...words, 'network', ...line.split(' '), ...flags], { input, encoding: 'utf8' })
    expect(result.stdout + result.stderr).not.toContain('qqqq')
    return result
  }
  const set = 'set Backend.Type=wireguard Backend.PSK=-'
  expect(network(set)).toMatchObject({ status: 2, stderr: expect.stringContaining('standard input holds no PSK') })
  expect(network(set, PSK.slice(3))).toMatchObject({ status: 2, stderr: expect.stringContaining('PSK') })
  expect(server.value('/net/config')).toBe(CONFIG)

  expect(network(set, `${PSK}\n`).stdout).toMatch(/Backend\.PSK: not set .*masked/)
  expect(JSON.parse(server.value('/net/config')).Backend).toMatchObject({ Type: 'wireguard', PSK })
  expect(network('show').stdout).toMatch(/Backend\.PSK .*undo would change.*Backend\.PSK/s)
  expect(JSON.parse(network('show --json').stdout).undo).toContainEqual(expect.objectContaining({ key: 'Backend.PSK' }))
  expect(network('undo')).toMatchObject({ status: 2, stderr: expect.stringContaining('gives up encryption') })
  expect(server.value('/net/config')).toContain('wireguard')
  expect(JSON.parse(network('undo --yes --json').stdout).outcome).toBe('changed')
  expect(JSON.parse(server.value('/net/config'))).toEqual({ ...JSON.parse(CONFIG), EndEncryption: 1 })
})

test.each(['nodes', 'network show'])('%s says that a host without a network is in none', (line) => {
  const argv = withEmptyRegistry(flannelette(...line.split(' ')))
  const { status, stderr } = spawnSync('unshare', ['--net', ...argv], { encoding: 'utf8' })
  expect(status).toBe(1)
  expect(stderr).toMatch(/this host is in no network.*127\.0\.0\.1:2379.*flannelette\s+join/s)
})

test('nodes tells a stopped node to start its daemon, not to set up a network', () => {
  const directory = temporaryDirectory()
  writeFileSync(`${directory}/status.json`, JSON.stringify(daemonStatus()))
  const argv = withEmptyRegistry(flannelette('nodes', '--state-dir', directory))
  const { status, stderr } = spawnSync('unshare', ['--net', ...argv], { encoding: 'utf8' })
  expect(status).toBe(1)
  expect(stderr).toMatch(/the daemon of this node does not run.*Start the daemon/s)
  expect(stderr).not.toContain('flannelette init')
})
