// flannelette beside a real flanneld 0.29 or later, and in its place, with etcd. flanneld must be in PATH.
// @module-tag daemon
// @module-tag etcd
import { beforeEach, expect, test } from 'vitest'
import { attempt, isInstalled } from '../../../src/host/command.ts'
import { PREFIX, startOnEtcd, Underlay } from '../../support/etcd/etcd-network.ts'
import { FlanneldHost, NO_FLANNELD } from '../../support/flanneld/flanneld-host.ts'
import { expectPing } from '../../support/kubernetes/cluster-network.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

beforeEach((context) => context.skip(!isInstalled('flanneld'), NO_FLANNELD))

/** Host NUMBER gets the subnet 10.244.NUMBER.0/24 with either daemon. */
async function network(config: object) {
  const underlay = new Underlay()
  const etcd = await underlay.etcd()
  const putConfig = (keys: object) =>
    etcd.ctl('put', `${PREFIX}/config`, JSON.stringify({ Network: '10.244.0.0/16', ...keys }))
  putConfig(config)
  const host = (number: number) => {
    const node = new FlanneldHost(underlay.host(number))
    node.writeSubnetFile(number)
    const flags = ['--iface=eth0', '--etcd-endpoints', etcd.url, `--subnet-file=${node.subnetFile}`]
    return Object.assign(node, {
      flags,
      startFlanneld: () => node.start(['flanneld', ...flags]),
      startOurs: (...more: string[]) => startOnEtcd({ ...node.host, subnetFile: node.subnetFile }, [etcd], more),
      routes: (protocol: number) => node.shell(`ip route show proto ${protocol}`).match(/^10\.244\.\d+\.0\/24/gm) ?? [],
    })
  }
  return { etcd, putConfig, host }
}

test.for(['flanneld', 'flannelette'])('without Backend the pods reach each other if %s starts first', async (first) => {
  const { host } = await network({})
  const [ours, theirs] = [host(1), host(2)]
  if (first === 'flanneld') await theirs.startFlanneld()
  const daemon = ours.startOurs()
  await daemon.ready(first === 'flanneld' ? 1 : 0)
  if (first !== 'flanneld') await theirs.startFlanneld()
  await daemon.ready(1)
  ours.addPod(1)
  theirs.addPod(2)
  await expectPing(ours.pod, '10.244.2.2')
  await expectPing(theirs.pod, '10.244.1.2')
  expect(daemon.status?.lease?.backendType).toBe('vxlan')
})

test('without Backend a node joins the flanneld that runs udp, and doctor spares the lease of one that does not', async () => {
  const { host, putConfig } = await network({ Backend: { Type: 'udp' } })
  const [ours, older, newer] = [host(1), host(2), host(3)]
  await older.startFlanneld()
  putConfig({})
  const daemon = ours.startOurs()
  await daemon.ready(1)
  ours.addPod(1)
  older.addPod(2)
  await expectPing(ours.pod, '10.244.2.2')

  const check = flannelette('config', 'check', '-', '--host', '--json', '--state-dir', ours.host.stateDirectory)
  const checked = await attempt(check, { namespace: ours.host.namespace, input: '{"Network":"10.244.0.0/16"}' })
  expect(JSON.parse(checked.stdout)).toMatchObject({ derived: { backend: 'udp' }, host: { backend: 'udp' } })

  await newer.startFlanneld()
  await expect.poll(() => daemon.status?.leftOut).toHaveLength(1)
  const doctor = flannelette('doctor', '--state-dir', ours.host.stateDirectory, '-o', 'json')
  const { findings } = JSON.parse((await attempt(doctor, { namespace: ours.host.namespace, timeoutMs: 90_000 })).stdout)
  const advice = JSON.stringify(findings.filter(({ check }: { check: string }) => check === 'peers'))
  expect(advice).toContain('Backend.Type')
  expect(advice).not.toMatch(/delete|remove/i)
})

test.for([{}, null])('both daemons refuse the Backend %j', async (Backend) => {
  const node = (await network({ Backend })).host(1)
  const { exitCode, stderr } = await attempt(['flanneld', ...node.flags], { namespace: node.host.namespace })
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining('unknown backend type')])
  expect(await node.startOurs().exited()).toBe(2)
})

test.for([
  [{ Type: 'vxlan' }, ['--dataplane=kernel']],
  [{ Type: 'vxlan', DirectRouting: true }, ['--dataplane=kernel']],
  [{ Type: 'host-gw' }, []],
] as const)('with %j the routes of flanneld are taken over, and end with their leases', async ([Backend, flags]) => {
  const { etcd, host } = await network({ Backend })
  const [node, stays, leaves] = [host(1), host(2), host(3)]
  for (const one of [node, stays, leaves]) await one.startFlanneld()
  await expect.poll(() => node.routes(77)).toEqual(['10.244.2.0/24', '10.244.3.0/24'])
  node.addPod(1)
  stays.addPod(2)
  await Promise.all([node.stop(), leaves.stop()])
  etcd.ctl('del', `${PREFIX}/subnets/10.244.3.0-24`)

  await node.startOurs(...flags).ready(1)
  await expect.poll(() => [node.routes(77), node.routes(142)]).toEqual([[], ['10.244.2.0/24']])
  expect(node.shell('ip neighbour show nud permanent; bridge fdb show')).not.toMatch(/10\.244\.3\.0|192\.0\.2\.3/)
  await expectPing(node.pod, '10.244.2.2')

  await stays.stop()
  etcd.ctl('del', `${PREFIX}/subnets/10.244.2.0-24`)
  await expect.poll(() => node.routes(142)).toEqual([])
})
