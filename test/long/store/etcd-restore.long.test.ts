// Running nodes whose etcd is restored from an older backup, or started without data.
import { expect, test } from 'vitest'
import { flannelValue, leaseOf, PREFIX, rejectEtcd, startOnEtcd, Underlay } from '../../support/etcd/etcd-network.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test.each([
  ['restored from a backup', true, 0],
  ['started empty', false, 0],
  ['restored, and past the known revision', true, 8],
])('etcd is %s: peers are its keys within 45 s, and a new lease is seen within 5 s', async (_, hasBackup, writes) => {
  const underlay = new Underlay()
  const etcd = await underlay.etcd()
  const putPeer = (n: number) =>
    etcd.ctl('put', `${PREFIX}/subnets/10.244.${n}.0-24`, flannelValue(`192.0.2.${n}`, '02:00:00:00:00:09'))
  const backup = `${temporaryDirectory()}/backup`
  etcd.ctl('snapshot', 'save', backup)
  putPeer(201)
  putPeer(202)
  const host = underlay.host(1)
  const daemon = startOnEtcd(host, [etcd])
  await daemon.ready(2)
  const { key, value } = leaseOf(daemon)
  const peers = () => daemon.status?.peers.map(({ publicIp }) => publicIp)

  const reconnect = rejectEtcd(host)
  await etcd.restore(hasBackup ? backup : null)
  putPeer(203)
  for (let write = 0; write < writes; write++) etcd.ctl('put', '/elsewhere', 'x')
  reconnect()

  await expect.poll(peers, { timeout: 3 * 45_000 }).toEqual(['192.0.2.203'])
  await expect.poll(() => etcd.value(`${PREFIX}/subnets/${key}`), { timeout: 3 * 45_000 }).toBe(value)
  putPeer(204)
  await expect.poll(peers, { timeout: 3 * 5000 }).toEqual(['192.0.2.203', '192.0.2.204'])
  await daemon.ready(2)
  expect(daemon.output.match(/"store-restored"/g)).toHaveLength(1)
})
