// flanneld with its backend `udp` as a peer of the benchmark, with an etcd on host1.
import { startInNamespace } from '../../daemon-process.ts'
import { hostFiles } from '../../lab-state.ts'
import { networkConfigJson, planLab, UNDERLAY_INTERFACE } from '../../plan.ts'
import type { PeerOverlay } from './overlay.ts'

export const FLANNELD: PeerOverlay = {
  program: 'flanneld',
  about: 'backend udp, a proxy in C without encryption',
  needs: ['etcd', 'etcdctl'],
  device: () => 'flannel0',
  async prepare({ name, number, namespace, file, retry }, lab) {
    const url = `http://${lab.endpoint('host1').address}:2379`
    if (number === 1) {
      const etcd = [
        'etcd',
        `--data-dir=${file('etcd')}`,
        `--listen-client-urls=${url}`,
        `--advertise-client-urls=${url}`,
      ]
      startInNamespace(namespace, etcd, file('host1.log'))
      const options = { ...lab.report().options, backend: 'udp' } as const
      await retry([
        'etcdctl',
        `--endpoints=${url}`,
        'put',
        '/coreos.com/network/config',
        networkConfigJson(planLab(options), options),
      ])
    }
    // flanneld asks for the subnet in this file, so the pods keep their addresses.
    return [
      `--etcd-endpoints=${url}`,
      `--iface=${UNDERLAY_INTERFACE}`,
      `--subnet-file=${hostFiles(lab.name, name).subnetFile}`,
    ]
  },
}
