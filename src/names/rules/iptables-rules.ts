// The rules of the name service where nft cannot divert queries: they only lead port 53 of the name server to the service.
import { NAMES_CHAIN as CHAIN } from '../../host/firewall/verdict/name-service.ts'
import { DNS_PORT, SERVICE_PORT } from '../dns-transport.ts'
import type { NameServerPlace } from '../name-plan.ts'

/** Returns the lines of `iptables -S`, each after the name of its table. */
export function namesChains({ address, networks: [network] }: NameServerPlace): string {
  const chain = (table: string, hooks: readonly string[], rule: string) =>
    [
      `-N ${CHAIN}`,
      ...['udp', 'tcp'].map((protocol) => `-A ${CHAIN} -d ${address} -p ${protocol} ${rule}`),
      ...hooks.map((hook) => `-I ${hook} -j ${CHAIN}`),
    ].map((line) => `${table} ${line}`)
  return [
    ...chain('nat', ['PREROUTING', 'OUTPUT'], `--dport ${DNS_PORT} -j DNAT --to-destination :${SERVICE_PORT}`),
    // The host's firewall sees the port of the service, and may allow only port 53.
    ...chain('filter', ['INPUT'], `--dport ${SERVICE_PORT} -s ${network} -j ACCEPT`),
  ].join('\n')
}
