// `flannelette why FROM TO`: would a packet and its reply arrive, and if not, what stops them?
import { Option } from 'commander'
import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { EXIT, FlanneletteError, usageError } from '../../base/errors.ts'
import { terminalOf } from '../../base/terminal.ts'
import { DEFAULT_STATE_DIRECTORY } from '../../config/flag-table.ts'
import { askNodeView } from '../../doctor/node-view.ts'
import { headerBytesOf, type ImaginedPacket } from '../../doctor/why/course.ts'
import { routeDetails } from '../../doctor/why/kernel.ts'
import { LabScope } from '../../doctor/why/lab-scope.ts'
import { isInOwnSubnet } from '../../doctor/why/leases.ts'
import { nodeScope } from '../../doctor/why/node-scope.ts'
import { linkWithAddress, readStack } from '../../doctor/why/stack.ts'
import { answerWhy, type WhyAnswer } from '../../doctor/why/walk.ts'
import { familyOf } from '../../host/packet.ts'
import { sharesNetwork } from '../../host/process.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { Lab } from '../../lab/lab.ts'
import { labNames } from '../../lab/lab-state.ts'
import { impliedLab } from '../../lab/lifecycle.ts'
import { checkCount } from '../../lab/plan.ts'
import { writePage } from '../../trace/web/html.ts'
import { chooseStateDirectory, wholeNumber } from '../option-values.ts'
import { CliCommand } from '../usage/command.ts'
import { type OutputForm, resultText, type Writers } from '../usage/result.ts'
import { whyData, whyPage, whyText } from './why-output.ts'

interface Flags {
  readonly 6?: boolean
  readonly tcp?: number
  readonly udp?: number
  readonly size?: number
  readonly mayFragment?: boolean
  readonly html?: string
  readonly name?: string
  readonly stateDir?: string
  readonly output: OutputForm
}

/** `exit` receives the code. */
export function whyCommand({ out }: Writers, exit: (code: number) => void): CliCommand {
  return new CliCommand('why')
    .description('follow an imagined packet and its reply, and name the first obstacle; sends nothing')
    .example('flannelette why 10.244.1.2 10.244.2.7 --tcp 80', 'check what this node does with a connection')
    .example('flannelette why pod1.1 pod2.1 --size 1450', 'follow a large ping through a whole lab')
    .exitCodes({
      ok: 'no obstacle was found',
      failed: 'an obstacle stops the packet, or may stop it',
      unreachable: 'there is no status of a daemon',
      notPermitted: 'not permitted',
    })
    .argument('<from>', 'source address, or a pod or host of a lab')
    .argument('<to>', 'destination address, or a pod or host of a lab')
    .option('--tcp <port>', 'a TCP connection to this port, in place of a ping', wholeNumber)
    .addOption(new Option('--udp <port>', 'a UDP datagram to this port').argParser(wholeNumber).conflicts('tcp'))
    .option('--size <bytes>', 'bytes of the IP packet with its headers, in both directions', wholeNumber)
    .option('--may-fragment', 'allow fragmentation: DF is clear')
    .option('-6', 'use the IPv6 addresses of pods and hosts of a lab')
    .addOption(new Option('--name <lab>', 'name of the lab; needed only if several are up').conflicts('stateDir'))
    .option('--state-dir <path>', `state directory of the daemon (default: ${DEFAULT_STATE_DIRECTORY})`)
    .option('--html <file>', 'also write the answer as a self-contained web page')
    .outputForms()
    .action(async (from: string, to: string, flags: Flags) => {
      const name = [from, to].find((word) => addressIn(word) === null)
      if (name !== undefined && (flags.stateDir !== undefined || labNames().length === 0)) {
        throw usageError(`"${name}" is not an address`, 'give two addresses; names are known only in a lab')
      }
      const isLab = name !== undefined || flags.name !== undefined
      const answer = isLab ? await askLab(from, to, flags) : await askNode(from, to, flags)
      out(resultText(flags.output, whyData(answer), whyText(answer, terminalOf(process.stdout))))
      if (flags.html !== undefined) writePage(flags.html, whyPage(answer, `${from} to ${to}`))
      exit(answer.obstacle === null ? EXIT.ok : EXIT.failed)
    })
}

/** Returns the address as `ip` prints it; `null` for other text. */
function addressIn(word: string): string | null {
  const address = parseIpAddress(word)
  return address === null ? null : formatAddress(address)
}

/** The first port of the kernel's default ip_local_port_range. */
const SOURCE_PORT = 32768
const PING_PAYLOAD_BYTES = 56
const NOT_ROUTED = ['0.0.0.0/8', '127.0.0.0/8', '224.0.0.0/3', '::/64', 'fe80::/10', 'ff00::/8']

function packetOf(source: string, destination: string, flags: Flags): ImaginedPacket {
  const family = familyOf(source)
  if (family !== familyOf(destination)) {
    throw usageError(`${source} and ${destination} are of different families`, 'give two IPv4 or two IPv6 addresses')
  }
  const special = [source, destination].find((address) => NOT_ROUTED.some((prefix) => covers(prefix, address)))
  if (special) throw usageError(`${special} is not a routed unicast address`, 'give the address of a pod or a host')
  const destinationPort = flags.tcp ?? flags.udp
  const protocol = destinationPort === undefined ? 'icmp' : flags.tcp === undefined ? 'udp' : 'tcp'
  if (destinationPort !== undefined) checkCount(`--${protocol}`, destinationPort, 1, 65535)
  const least = headerBytesOf({ family, protocol })
  const { size: sizeBytes = protocol === 'tcp' ? least : least + PING_PAYLOAD_BYTES, mayFragment = false } = flags
  checkCount('--size', sizeBytes, least, 65535)
  const ports = destinationPort === undefined ? {} : { sourcePort: SOURCE_PORT, destinationPort }
  return { family, protocol, state: 'new', source, destination, ...ports, sizeBytes, mayFragment }
}

async function askLab(from: string, to: string, flags: Flags): Promise<WhyAnswer> {
  const lab = Lab.enter(flags.name ?? impliedLab())
  const family = flags[6] || [from, to].some((word) => familyOf(word) === 'IPv6') ? 6 : 4
  const sender = lab.endpoint(addressIn(from) ?? from, family)
  const packet = packetOf(sender.address, addressIn(to) ?? lab.endpoint(to, family).address, flags)
  const scope = new LabScope(lab)
  const stack = await scope.stack(sender.name)
  if (addressIn(from) !== null) return answerWhy(scope, packet)
  // A host has several addresses, of which its route selects one.
  const route = await routeDetails(stack, { packet: { ...packet, source: undefined, direction: 'output' } })
  return answerWhy(scope, { ...packet, source: route?.prefsrc ?? packet.source })
}

async function askNode(from: string, to: string, flags: Flags): Promise<WhyAnswer> {
  const packet = packetOf(addressIn(from)!, addressIn(to)!, flags)
  const view = await askNodeView(await chooseStateDirectory(flags.stateDir))
  const { status, stateDirectory } = view
  if (status?.node == null) {
    const remedy = 'check it with flannelette status; for a lab, give names or --name'
    throw new FlanneletteError('daemon-unreachable', `${stateDirectory} has no status of a started node`, { remedy })
  }
  if (view.alive && !sharesNetwork(status.pid)) {
    const remedy = `run the command there: nsenter -t ${status.pid} -n flannelette why …`
    throw usageError(`the daemon (pid ${status.pid}) runs in another network namespace`, remedy)
  }
  const stack = await readStack('this node', undefined, view)
  if (![packet.source, packet.destination].some((one) => isInOwnSubnet(stack, one) || linkWithAddress(stack, one))) {
    const remedy = `run the command on the node of one of them; this node has ${status.lease?.subnet}`
    throw usageError(`neither ${from} nor ${to} belongs to this node`, remedy)
  }
  return answerWhy(nodeScope(stack), packet)
}
