// Addresses that never cross the tunnel, whatever the routes of the host say.
import {
  NON_UNICAST_IPV6_PREFIXES,
  NON_UNICAST_PREFIXES,
  type Prefix,
  parsePrefix,
} from '../../../../dataplane/index.ts'

/** Unspecified, loopback, multicast, reserved and link-local addresses. */
export const NOT_TUNNELLED: readonly Prefix[] = [
  ...NON_UNICAST_PREFIXES,
  parsePrefix('169.254.0.0/16')!,
  ...NON_UNICAST_IPV6_PREFIXES,
]
