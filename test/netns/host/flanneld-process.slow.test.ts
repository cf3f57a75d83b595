// Which processes count as flanneld. Its flags decide which files root reads, and where root sends them.
// @module-tag root
// @module-tag firewall
// @module-tag sysctl
import { chmodSync } from 'node:fs'
import { expect, test } from 'vitest'
import { Underlay } from '../../support/etcd/etcd-network.ts'
import { FlanneldHost } from '../../support/flanneld/flanneld-host.ts'

test("only root's process in this network namespace counts, and the kubeconfig of a container is not opened", async () => {
  const node = new FlanneldHost(new Underlay().host(1))
  node.writeSubnetFile(1)
  node.shell('ip route add default dev eth0; ip address add 10.244.1.0/32 dev lo')
  chmodSync(node.files, 0o755)
  const outputBeside = async (...wrapper: string[]): Promise<string> => {
    await node.startStandIn(`${node.files}/flanneld`, ['--kube-subnet-mgr', '--kubeconfig-file=/its-config'], wrapper)
    return (await node.run('nodes --flanneld')).output
  }
  const inContainer = `mount -t tmpfs tmpfs /run; cd /run; mkdir usr; mount --rbind /usr usr; ln -s usr/lib usr/lib64 .
    cp "$0" .; exec chroot . /flanneld "$@"`

  expect(await outputBeside()).toContain('/its-config')
  const unknown = 'it is not known how to reach the store'
  expect(await outputBeside('setpriv', '--reuid=65534')).toContain(unknown)
  expect(await outputBeside('unshare', '--net')).toContain(unknown)
  expect(await outputBeside('unshare', '--mount', 'sh', '-ec', inContainer)).toContain(unknown)
})
