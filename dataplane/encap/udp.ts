// flannel's plain UDP mode: the UDP payload is the inner packet, without a tunnel header, MACs or VNI. The tunnel
// counts as a hop at both ends: the engine decrements TTL and hop limit.
import type { DropReason } from '../drop-reason.ts'
import type { Encapsulation } from './encapsulation.ts'

export class UdpEncapsulation implements Encapsulation {
  readonly name = 'udp'
  readonly headerBytes = 0
  readonly countsHop = true
  readonly isUserspaceOnly = true

  write(): void {}

  check(_view: DataView, _at: number, length: number): DropReason | null {
    return length === 0 ? 'truncated' : null
  }
}
