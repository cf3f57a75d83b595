// Daemons that reach a real etcd through a firewall with state, or through `etcd grpc-proxy`.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { SILENCE_LIMIT_MS } from '../../../src/daemon/store/etcd/watch-session.ts'
import { inNamespace } from '../../../src/host/command.ts'
import {
  etcdPeersOf,
  flannelValue,
  forgetConnections,
  PREFIX,
  startOnEtcd,
  Underlay,
} from '../../support/etcd/etcd-network.ts'
import { CLIENT_PORT } from '../../support/etcd/etcd-server.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const PEER = [`${PREFIX}/subnets/10.244.201.0-24`, flannelValue('192.0.2.201', '02:00:00:00:00:81')] as const

test('a daemon with a user logs in again after a firewall has forgotten its connection', async () => {
  const underlay = new Underlay()
  const host = underlay.host(1)
  const etcd = await underlay.etcd()
  etcd.ctl('user', 'add', 'root:secret')
  etcd.ctl('user', 'grant-role', 'root', 'root')
  etcd.ctl('auth', 'enable')
  const daemon = startOnEtcd(host, [etcd], ['--etcd-username', 'root', '--etcd-password', 'secret'])
  await daemon.ready(0)
  expect(etcdPeersOf(host)).toHaveLength(1)
  forgetConnections(host)
  const start = performance.now()
  etcd.ctl('--user', 'root:secret', 'put', ...PEER)
  await daemon.ready(1)
  console.log(`connection forgotten: change known after ${((performance.now() - start) / 1000).toFixed(1)} s`)
})

test('behind etcd grpc-proxy an idle watch stays open, and is opened again after a restart of the proxy', async () => {
  const underlay = new Underlay()
  const host = underlay.host(1)
  const etcd = await underlay.etcd()
  const place = underlay.place(102)
  const listen = `${place.address}:${CLIENT_PORT}`
  const startProxy = () => {
    const flags = [`--endpoints=${etcd.url}`, `--listen-addr=${listen}`, `--data-dir=${temporaryDirectory()}`]
    const [program, ...args] = inNamespace(place.namespace, ['etcd', 'grpc-proxy', 'start', ...flags])
    const proxy = spawn(program!, args, { stdio: 'ignore' })
    onTestFinished(() => void proxy.kill('SIGKILL'))
    return proxy
  }
  const proxy = startProxy()
  const daemon = startOnEtcd(host, [{ url: `http://${listen}` }])
  await daemon.ready(0)
  await pause(SILENCE_LIMIT_MS + 10_000)
  etcd.ctl('put', ...PEER)
  await daemon.ready(1)
  expect(daemon.warnings.filter((line) => line.includes('store-disconnected'))).toEqual([])

  proxy.kill('SIGKILL')
  await once(proxy, 'exit')
  etcd.ctl('del', PEER[0])
  etcd.ctl('put', '/elsewhere', 'x')
  startProxy()
  await daemon.ready(0)
})
