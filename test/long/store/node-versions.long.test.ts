// The built program on each supported release line of Node.js: a lab pings, a daemon talks TLS to etcd, and Node warns of nothing.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { beforeEach, describe, expect, test } from 'vitest'
import { mainProgram } from '../../../src/base/own-program.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { makeChain } from '../../support/etcd/certificates.ts'
import { CONFIG, flannelValue, PREFIX, Underlay } from '../../support/etcd/etcd-network.ts'
import { CLIENT_PORT, EtcdServer } from '../../support/etcd/etcd-server.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { RunningDaemon } from '../../support/lab/daemon-under-test.ts'
import { downAtEnd } from '../../support/lab/lab-under-test.ts'

const WARNING_OF_NODE = /\(node:\d+\)/

describe.each([20, 22, 24, 26])('Node %i', (major) => {
  const node = `/var/cache/flannelette-test/node-${major}/bin/node`
  const launcher = mainProgram().replace(/main\.js$/, 'launcher.cjs')
  const run = (...words: string[]) => spawnSync(node, [launcher, ...words], { encoding: 'utf8', timeout: 120_000 })

  beforeEach((context) => {
    if (!existsSync(node)) context.skip(`${node} is missing: test/support/setup.sh all installs it`)
  })

  test('pods of a lab ping each other', () => {
    const name = `node${major}`
    downAtEnd(name)
    for (const words of [
      ['up', '--hosts', '2'],
      ['ping', 'all'],
    ]) {
      const outcome = run('lab', ...words, '--name', name)
      expect(outcome).toMatchObject({ status: 0, stderr: expect.not.stringMatching(WARNING_OF_NODE) })
    }
    for (const host of ['host1', 'host2']) {
      const log = readFileSync(hostFiles(name, host).log, 'utf8')
      expect(log).toContain('"event":"ready"')
      expect(log).not.toMatch(WARNING_OF_NODE)
    }
  })

  test.each(['127.0.0.1', '[::1]'])('a daemon talks TLS to etcd at https://%s', async (address) => {
    const host = new Underlay().host(1)
    const { server: tls, intermediate } = makeChain(temporaryDirectory())
    const place = { namespace: host.namespace, address, clientPort: CLIENT_PORT, peerPort: 2380 }
    const etcd = await EtcdServer.inTest({ ...place, tls, clientAuth: true })
    etcd.ctl('put', `${PREFIX}/config`, CONFIG)
    const daemon = new RunningDaemon(host, [
      ...[
        node,
        launcher,
        'run',
        '--iface',
        'eth0',
        '--state-dir',
        host.stateDirectory,
        '--subnet-file',
        host.subnetFile,
      ],
      ...['--etcd-endpoints', etcd.url, '--etcd-cafile', intermediate],
      ...['--etcd-certfile', tls.cert, '--etcd-keyfile', tls.key],
    ])
    await daemon.ready(0)
    etcd.ctl('put', `${PREFIX}/subnets/10.244.201.0-24`, flannelValue('192.0.2.201', '02:00:00:00:00:81'))
    await daemon.ready(1)
    expect(await daemon.end('SIGTERM')).toMatchObject({ exitCode: 0 })
    expect([daemon.messages, daemon.warnings]).toEqual([[], []])
  })
})
