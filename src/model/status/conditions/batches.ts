// The condition of paths that lose batches (UDP_SEGMENT sends), and the texts that `doctor` and `ping` share with it.
import { withRemedy } from '../../../base/errors.ts'
import { placeholder, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { kind } from './kind.ts'

export function lostBatchesMessage(peers: string): string {
  return `batches of UDP datagrams to ${peers} are lost, while single datagrams arrive`
}

export function lostBatchesRemedy({ underlayInterface }: { readonly underlayInterface: string }): Remedy {
  return steps(
    step('Turn off UDP segmentation offload.', sh`ethtool -K ${underlayInterface} tx-udp-segmentation off`),
    'If the offload is already off, look for a firewall rule or a tc filter that drops long packets, on this host and on the peer.',
  )
}

export const BATCH_CONDITIONS = {
  'batches-lost': kind({
    severity: 'notice',
    about: 'driver',
    foundBy: 'udp-segments',
    example: ['flannel.1', { peers: '192.0.2.2', underlayInterface: 'eth0' }],
    message: ({ peers }) => `${lostBatchesMessage(peers)}, so the daemon sends them one by one, which is slower`,
    remedy: (data) =>
      steps(
        lostBatchesRemedy(data),
        step(
          'After a fix, this message stays until the next large transfer. Test the path now.',
          sh`flannelette ping ${placeholder('NODE')}`,
        ),
      ),
    log: (data, device, message) => ({
      begins: ['batches-lost', withRemedy(message, lostBatchesRemedy(data))],
      ends: ['batches-resumed', `resumed batches to all peers of ${device}`],
    }),
  }),
}
