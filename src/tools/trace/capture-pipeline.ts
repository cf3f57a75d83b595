// The command that does the job of `trace` on a node whose packets pass through no daemon.
import { shellCommand } from '../../base/shell-command.ts'
import { tunnelTransport } from '../../host/tunnel-transport.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'

/**
 * Returns a remedy that ends with the command. It captures on all devices, and so shows each hop within the node,
 * direct routes, and the packets of WireGuard before encryption. ICMP includes the errors of the underlay.
 *
 * @param inner the operator's filter for the packets of pods, or an empty string
 */
export function capturePipelineRemedy(status: Pick<DaemonStatus, 'dataplane' | 'node'>, inner: string): string {
  const tcpdump = shellCommand('tcpdump', '-Uni', 'any', '-w', '-', captureTerms(status).join(' or '))
  const explain = shellCommand('flannelette', 'explain', ...(inner === '' ? [] : ['--inner', inner]))
  return `capture them on the node, and press Ctrl-C for the verdict: ${tcpdump} | ${explain}`
}

function captureTerms(status: Pick<DaemonStatus, 'dataplane' | 'node'>): string[] {
  if (status.node === null) return ['udp', 'icmp']
  const { network, ipv6Network, port, ipv6Device } = status.node
  const backend = backendOf(status)
  const ports = backend.protocol === null ? [] : [port, ipv6Device?.port ?? port]
  const terms = [
    ...[network, ipv6Network].filter(Boolean).map((prefix) => `net ${prefix}`),
    ...ports.map((tunnelPort) => tunnelTransport(backend, tunnelPort).capture.join(' ')),
    ...(ipv6Network === null ? ['icmp'] : ['icmp', 'icmp6']),
  ]
  return [...new Set(terms)]
}
