// `leave` on the copy of a host's disk, whose state directory has the lease of the original.
import { expect, test } from 'vitest'
import { ip, joinedNamespaces } from '../../support/host/own-namespace.ts'
import { PrivateHost } from '../../support/host/private-host.ts'

test('leave at another address does not release the lease in the state directory', async () => {
  const namespaces = joinedNamespaces()
  for (const name of namespaces) await expect.poll(() => ip('-n', name, 'link', 'show', 'eth0')).toContain('state UP')
  const first = await PrivateHost.inNamespace(namespaces[0])
  const copy = await PrivateHost.inNamespace(namespaces[1])
  const init = await first.startNode('init')
  const join = await copy.startNode(/join \S+ --token \S+/.exec(init.output.stdout)![0])
  await join.interrupt()
  await copy.sh('ip -4 address flush dev eth0; ip address add 192.0.2.9/24 dev eth0')

  const { exitCode, stderr } = await copy.command('leave --yes')
  expect(stderr).toContain('is leased to 192.0.2.2, which is no address of this host')
  expect(exitCode).toBe(0)
  const keys = await first.sh(
    '. /var/lib/flannelette-etcd/etcdctl.env; etcdctl get --prefix /coreos.com/network/subnets',
  )
  expect(keys).toContain('"PublicIP":"192.0.2.2"')
})
