// `flannelette join ADDRESS` without a token: tells a host that has joined where its store is now.

import { formatAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { FIRST_HOST, prefixed, sh, step, steps } from '../../base/remedy.ts'
import { isRevokedAt } from '../../daemon/store/etcd/handshake.ts'
import { hasOtherCa } from '../../daemon/store/tls-trust.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { joinNewStore, PUBLISH_STORE_ADDRESS, RUNS_ANOTHER_STORE } from '../../model/status/setup-remedies.ts'
import { PRINT_JOIN_COMMAND } from '../changes/common-steps.ts'
import type { NodeOptions } from '../changes/node-options.ts'
import { isWrongPassword, readTlsMaterial, withEtcd } from '../etcd/client.ts'
import { otherEndpoints } from '../etcd/member-keys.ts'
import { joinEndpoint } from '../logins/redeem-token.ts'
import type { HostSetup } from './host-setup.ts'

/** The node's CA verifies the server before the node's password is sent. @throws FlanneletteError `usage`, `store-*` */
export async function useStoreAt(setup: HostSetup, address: string): Promise<void> {
  const { options } = setup
  const endpoint = joinEndpoint(address)
  const { etcd } = options.run
  const others = await withEtcd({ ...etcd, endpoints: [endpoint] }, otherEndpoints).catch(async (cause: unknown) => {
    if (!(cause instanceof FlanneletteError)) throw cause
    if (hasOtherCa(cause))
      throw new FlanneletteError(cause.code, `${hostIn(endpoint)} ${RUNS_ANOTHER_STORE}`, {
        remedy: joinNewStore(endpoint),
        cause,
      })
    const remedy =
      isWrongPassword(cause) || (await isRevokedAt(endpoint, readTlsMaterial(etcd)))
        ? steps('The login of this host is no longer valid. Join again with a new token.', PRINT_JOIN_COMMAND)
        : steps(
            step('Look up the address of the first host, and use that address.', sh`flannelette token`, FIRST_HOST),
            prefixed('If that address is wrong, ', PUBLISH_STORE_ADDRESS),
          )
    throw new FlanneletteError(cause.code, cause.message, { remedy, cause })
  })
  followStoreAddress(options, endpoint)
  setup.useEndpoints([endpoint, ...others])
}

/** `join` has chosen the interface by the route to the previous endpoint, which may be gone. Call it before that is replaced. */
export function followStoreAddress(options: NodeOptions, endpoint: string): void {
  const { etcd, ifaceCanReach } = options.run
  const leadsToStore = ifaceCanReach !== undefined && etcd.endpoints.map(hostIn).includes(formatAddress(ifaceCanReach))
  if (leadsToStore && /^[\d.]+$/.test(hostIn(endpoint))) options.set({ 'iface-can-reach': hostIn(endpoint) })
}
