// Checks that other hosts reach a new member of the store before it votes. A learner catches up over the connections that it
// opens itself, so etcd would promote a member that no host can connect to.
import { readFileSync } from 'node:fs'
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { setupError } from '../changes/record.ts'
import { storePorts } from '../store/etcd/layout.ts'
import { closedStorePorts, type PortFacts } from './closed-ports.ts'

/** The check of doctor whose name `--ignore-check` takes. */
export const STORE_PORTS_CHECK = 'store-ports'

/** TCP_ESTABLISHED in the kernel's lists of sockets. */
const ESTABLISHED = '01'

/** @throws FlanneletteError `setup-failed` */
export function refuseClosedStorePorts(facts: PortFacts, memberPort: number): void {
  const closed = closedStorePorts(facts, memberPort)
  if (closed[0] === undefined) return
  const remedies = closed.map(({ remedy }) => remedy).join('; ')
  throw setupError(
    `other hosts would not reach the member: ${closed[0].cause}`,
    `add --ignore-check ${STORE_PORTS_CHECK}, or repeat the command after this: ${remedies}`,
  )
}

/**
 * Each member keeps a connection to the peer port of every other. This also finds a firewall between the hosts.
 * @throws FlanneletteError which is retryable
 */
export function requireConnectedMember(memberPort: number, sockets = readTcpSockets()): void {
  const [clientPort, peerPort] = storePorts(memberPort)
  const isConnected = sockets.split('\n').some((line) => {
    const [, local = '', , state] = line.trim().split(/\s+/)
    return state === ESTABLISHED && Number.parseInt(local.split(':')[1] ?? '', 16) === peerPort
  })
  if (isConnected) return
  throw new FlanneletteError('setup-failed', `no other member has connected to TCP port ${peerPort} of this host`, {
    remedy: `open the ports ${clientPort} and ${peerPort} in the firewalls between the hosts`,
    retryable: true,
  })
}

function readTcpSockets(): string {
  // A kernel without IPv6 lacks the second list.
  return ['tcp', 'tcp6'].map((list) => orNull(() => readFileSync(`/proc/net/${list}`, 'latin1')) ?? '').join('')
}
