// Sends real DNS queries, from this host or from the network namespace of a container.
import { run } from '../../host/command.ts'
import { inPodNamespace } from '../../host/pod-namespaces.ts'

/** dnsmasq responds to a name without a dot itself, so the result does not depend on the name servers behind it. */
export const PLAIN_NAME = 'flannelette'

export type DnsQuery = readonly [server: string, name: string, family: 4 | 6]
/** The addresses of a response, none for an unknown name; `refused`: no program has the port; `silent`: no usable response. */
export type DnsResult = readonly string[] | 'refused' | 'silent'

/** A thread cannot change its namespace below Node's resolver, so another process asks. */
const ASK = `
const ask = ([server, name, family]) => {
  const resolver = new dns.promises.Resolver({ timeout: 1000, tries: 2 })
  resolver.setServers([server])
  const results = { ENOTFOUND: [], ENODATA: [], ECONNREFUSED: 'refused' }
  return resolver['resolve' + family](name).catch(({ code }) => results[code] ?? 'silent')
}
Promise.all(JSON.parse(fs.readFileSync(0)).map(ask)).then((results) => console.log(JSON.stringify(results)))`

/** Asks from the namespace of the process, or else from this one. @throws FlanneletteError `host-command`, `not-permitted` */
export async function askNameServers(queries: readonly DnsQuery[], pid?: number): Promise<DnsResult[]> {
  const argv = [process.execPath, '--input-type=commonjs', '--eval', ASK]
  const input = JSON.stringify(queries)
  return JSON.parse(await run(pid === undefined ? argv : inPodNamespace(`/proc/${pid}/ns/net`, argv), { input }))
}
