// The two nodes between which the golden frames were captured, as state directories.
import { silentLog } from '../../../src/base/log.ts'
import { StateDirectory } from '../../../src/model/state/state-directory.ts'
import { peerLease } from '../host/peer-lease.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'

/** Returns the path; `backend` holds further keys of the network config. Call inside a test. */
export async function goldenStateDirectory(host: 1 | 2, backend: object = {}): Promise<string> {
  const leases = [1, 2].map((n) => peerLease(`10.244.${n}.0/24`, `192.168.56.1${n}`, `0e:5a:00:00:00:0${n}`))
  const state = new StateDirectory(temporaryDirectory(), silentLog)
  const config = JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type: 'vxlan', ...backend } })
  state.writeLease({ lease: leases[host - 1]!, config })
  await state.writeLeases(leases)
  return state.path
}
