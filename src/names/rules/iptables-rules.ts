// The rules of the name service where nft cannot divert queries: they only lead port 53 of the name server to the service.
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { Iptables } from '../../host/firewall/iptables.ts'
import { runProgram } from '../../host/firewall/program-failure.ts'
import type { FirewallCommand } from '../../host/firewall/rules.ts'
import { NAMES_CHAIN as CHAIN } from '../../host/firewall/verdict/name-service.ts'
import { DNS_PORT, SERVICE_PORT } from '../dns-transport.ts'
import type { NameServerPlace } from '../name-plan.ts'

const HOOKS = { nat: ['PREROUTING', 'OUTPUT'], filter: ['INPUT'] } as const
type Table = keyof typeof HOOKS
const TABLES = Object.keys(HOOKS) as Table[]

/** Returns the input of iptables-restore for a table, from the lines of `-S` that name the chain. */
type LinesFor = (table: Table, present: readonly string[]) => string[]

/** Writes the chains unless they are in place. @throws FlanneletteError `host-command`, `not-permitted` */
export async function writeIptablesRules({ address, networks: [network] }: NameServerPlace): Promise<void> {
  const toServer = (protocol: string, port: number) => `-d ${address} -p ${protocol} --dport ${port}`
  const rules: Record<Table, (protocol: string) => string> = {
    nat: (protocol) => `${toServer(protocol, DNS_PORT)} -j DNAT --to-destination :${SERVICE_PORT}`,
    // The host's firewall sees the port of the service, and may allow only port 53.
    filter: (protocol) => `-s ${network} ${toServer(protocol, SERVICE_PORT)} -j ACCEPT`,
  }
  const linesFor: LinesFor = (table, present) => {
    const wanted = [
      ...['udp', 'tcp'].map((protocol) => `-A ${CHAIN} ${rules[table](protocol)}`),
      ...HOOKS[table].map((hook) => `-I ${hook} -j ${CHAIN}`),
    ]
    const isInPlace = present.length === wanted.length + 1 && present.some((line) => line.includes(` ${address}/`))
    return isInPlace ? [] : [`:${CHAIN} - [0:0]`, ...jumpRemovals(present), ...wanted]
  }
  const write = async (iptables: Iptables): Promise<void> => {
    for (const { argv, input } of await changes(iptables, linesFor)) await runProgram(argv, { input })
  }
  const [selected, legacy] = programsOf(familyOf(address))
  await write(selected).catch((error: unknown) => write(legacy).catch(() => Promise.reject(error)))
}

/** A host on which the program is missing or fails has no such chains. */
export async function iptablesRemovals(family: IpFamily): Promise<FirewallCommand[]> {
  const removal = (_: Table, present: readonly string[]) =>
    present.length === 0 ? [] : [`:${CHAIN} - [0:0]`, ...jumpRemovals(present), `-X ${CHAIN}`]
  for (const iptables of programsOf(family)) {
    const commands = await changes(iptables, removal).catch(() => [])
    if (commands.length > 0) return commands
  }
  return []
}

/** The variant that the host has selected does not work on a kernel without nf_tables. */
function programsOf(family: IpFamily): [Iptables, Iptables] {
  return [new Iptables(family, {}), new Iptables(family, { alternative: '-legacy' })]
}

function jumpRemovals(present: readonly string[]): string[] {
  return present.filter((line) => line.endsWith(`-j ${CHAIN}`)).map((line) => line.replace(/^-A/, '-D'))
}

async function changes(iptables: Iptables, linesFor: LinesFor): Promise<FirewallCommand[]> {
  let input = ''
  for (const table of TABLES) {
    const present = (await iptables.listOwnLines(table)).filter((line) => line.split(' ').includes(CHAIN))
    const lines = linesFor(table, present)
    if (lines.length > 0) input += `*${table}\n${lines.join('\n')}\nCOMMIT\n`
  }
  return input === '' ? [] : [{ argv: await iptables.restoreCommand(), input }]
}
