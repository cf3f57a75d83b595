// A guest whose `eth0` leads to a new network namespace, in which a test plays the other host.
import { ip } from '../host/own-namespace.ts'
import { Guest } from './guest.ts'
import { type Place, startInNamespace } from './place.ts'
import { makeTap } from './qemu.ts'

export const OUTSIDE = '192.0.2.1'
export const GUEST = '192.0.2.2'
/** The TAP outside. */
export const UNDERLAY_DEVICE = 'tap0'

export interface LinkEnd extends Place {
  readonly address: string
}

export interface LinkedGuest extends LinkEnd {
  readonly outside: LinkEnd
  /** The namespace outside. */
  readonly namespace: string
  readonly console: string
  /** Ends the guest at once, and removes the namespace. */
  stop(): Promise<void>
}

/** The caller stops it. */
export async function bootLinkedGuest(): Promise<LinkedGuest> {
  const namespace = `flx-guest-${process.pid}`
  ip('netns', 'add', namespace)
  ip('-n', namespace, 'link', 'set', 'lo', 'up')
  makeTap(namespace, UNDERLAY_DEVICE, `${OUTSIDE}/24`)
  const links = [{ tap: UNDERLAY_DEVICE, address: `${GUEST}/24` }]
  const guest = await Guest.boot({ namespace, links }).catch((error: unknown) => {
    ip('netns', 'delete', namespace)
    throw error
  })
  return {
    address: GUEST,
    start: (argv) => guest.start(argv),
    outside: { address: OUTSIDE, start: (argv) => startInNamespace(namespace, argv) },
    namespace,
    get console() {
      return guest.console
    },
    async stop() {
      await guest.stop()
      ip('netns', 'delete', namespace)
    },
  }
}
