// The sockets of the userspace dataplane for the backend `ipip`: raw sockets in place of UDP sockets.
import { formatAddress, type OperatorSettings, type UnderlayAddress } from '../../../../dataplane/index.ts'
import { errno, type IpipSockets, openUnderlayIpip } from '../../../../dataplane/linux.ts'
import { FlanneletteError } from '../../../base/errors.ts'

/** Opens all of them, or none. @throws FlanneletteError driver-unavailable, interface-unsuitable, not-permitted */
export async function openRawSockets(
  underlayAddress: UnderlayAddress,
  { driver, workers }: Pick<OperatorSettings, 'driver' | 'workers'>,
): Promise<IpipSockets> {
  if (driver !== 'offload' && driver !== 'plain') {
    throw new FlanneletteError('driver-unavailable', `--driver ${driver} sends UDP, and the backend ipip does not`, {
      remedy: 'leave --driver out, or use --driver plain',
    })
  }
  const opened = await openUnderlayIpip(Number(underlayAddress), workers)
  if (!('step' in opened)) return opened
  const what = `a raw socket for ipip on ${formatAddress(underlayAddress)}`
  if (opened.errno === errno.EADDRNOTAVAIL) {
    const message = `${what} cannot be bound: the address is in a VRF, or no longer on this host`
    throw new FlanneletteError('interface-unsuitable', message, { remedy: 'choose another interface with --iface' })
  }
  const message = `${what} cannot be opened (errno ${opened.errno})`
  const useKernel = 'load the module ipip and use --dataplane kernel'
  if (opened.errno === errno.EPERM || opened.errno === errno.EACCES) {
    throw new FlanneletteError('not-permitted', message, { remedy: `run as root or with CAP_NET_RAW, or ${useKernel}` })
  }
  const remedy = opened.errno === errno.EMFILE ? 'raise the limit of open files' : useKernel
  throw new FlanneletteError('driver-unavailable', message, { remedy })
}
