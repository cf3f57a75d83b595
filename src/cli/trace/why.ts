// `flannelette why FROM TO`: would a packet and its reply arrive, and if not, what stops them?

import { Option } from 'commander'
import { EXIT, FlanneletteError, inOneLine } from '../../base/errors.ts'
import { terminalOf } from '../../base/terminal.ts'
import { escapeControls } from '../../base/text.ts'
import { DEFAULT_STATE_DIRECTORY } from '../../config/flag-table.ts'
import { refuseWhyIfOff } from '../../lab/exercises/why-off.ts'
import { currentLabHost, labNames } from '../../lab/lab-state.ts'
import { askNodeView } from '../../tools/node/node-view.ts'
import { writePage } from '../../tools/trace/html/html.ts'
import { addressIn, askNode, type PacketOptions } from '../../tools/why/question.ts'
import type { WhyResult } from '../../tools/why/walk.ts'
import { chooseView, type DiagnosisFlags, flanneldOption } from '../flanneld.ts'
import { chooseStateDirectory, wholeNumber } from '../option-values.ts'
import { CliCommand } from '../usage/command.ts'
import { resultText, type Writers } from '../usage/result.ts'
import { whyData, whyPage, whyText } from './why-output.ts'

interface Flags extends PacketOptions, DiagnosisFlags {
  readonly html?: string
  readonly name?: string
}

export function whyCommand({ out, err }: Writers, exit: (code: number) => void): CliCommand {
  return new CliCommand('why')
    .description('follow an imagined packet and its reply, and name the first obstacle; sends nothing')
    .example('flannelette why 10.244.1.2 10.244.2.7 --tcp 80', 'check what this node does with a connection')
    .example('flannelette why pod1.1 pod2.1 --size 1450', 'follow a large ping through a whole lab')
    .exitCodes({
      ok: 'no obstacle was found',
      failed: 'an obstacle stops the packet, or may stop it',
      unreachable: 'the status of the daemon cannot be read',
      notPermitted: 'not permitted',
    })
    .argument('<from>', 'source: an address, or the name of a node or of a pod of this node or lab')
    .argument('<to>', 'destination: an address, a node, a pod, or a multicast group')
    .option('--tcp <port>', 'a TCP connection to this port, in place of a ping', wholeNumber)
    .addOption(new Option('--udp <port>', 'a UDP datagram to this port').argParser(wholeNumber).conflicts('tcp'))
    .option('--size <bytes>', 'size of the IP packet including its headers, for both request and reply', wholeNumber)
    .option('--may-fragment', 'allow fragmentation: DF is clear')
    .option(
      '--iif <interface>',
      'interface on which the packet arrives at this node (default: the one towards its source)',
    )
    .option('-6', 'use the IPv6 addresses of nodes and pods that are given by name')
    .addOption(new Option('--name <lab>', 'name of the lab; needed only if several are up').conflicts('stateDir'))
    .option('--state-dir <path>', `state directory of the daemon (default: ${DEFAULT_STATE_DIRECTORY})`)
    .option('--html <file>', 'also write the answer as a self-contained web page')
    .addOption(flanneldOption().conflicts('name'))
    .outputForms()
    .action(async (from: string, to: string, flags: Flags) => {
      const hasName = [from, to].some((word) => addressIn(word) === null)
      const labHost = currentLabHost()
      if (labHost !== null) refuseWhyIfOff(labHost.lab)
      const isLab =
        flags.name !== undefined ||
        (hasName && !flags.flanneld && flags.stateDir === undefined && labNames().length > 0)
      const view = isLab ? null : await chooseView(await askNodeView(await chooseStateDirectory(flags.stateDir)), flags)
      const lacksDaemon = view?.flanneld !== undefined && !flags.flanneld
      const asking = view === null ? askNamedLab(from, to, flags) : askNode(view, from, to, flags)
      const result = await (lacksDaemon ? asking.catch(failAsUnreachable) : asking)
      const nameFlag = flags.name === undefined ? [] : ['--name', flags.name]
      const text = whyText(result, { from, to, labFlags: isLab ? nameFlag : null }, terminalOf(process.stdout))
      out(resultText(flags.output, whyData(result), text))
      const unread = view?.flanneld?.findings.find(({ severity }) => severity === 'unseen')
      if (unread !== undefined) err(`not checked: ${escapeControls(unread.message)}\n`)
      if (flags.html !== undefined) writePage(flags.html, whyPage(result, `${from} to ${to}`))
      if (lacksDaemon) exit(EXIT.unreachable)
      else exit(result.obstacle === null ? EXIT.ok : EXIT.failed)
    })
}

/** Keeps the exit code by which a script learns that our daemon is absent. */
function failAsUnreachable(cause: unknown): never {
  const { message, remedy } = cause instanceof FlanneletteError ? cause : { message: inOneLine(cause), remedy: '' }
  throw new FlanneletteError('daemon-unreachable', message, { remedy, cause })
}

/** A question about a node does not load the lab. */
export async function askNamedLab(
  from: string,
  to: string,
  flags: PacketOptions & Pick<Flags, 'name'>,
): Promise<WhyResult> {
  const { Lab } = await import('../../lab/lab.ts')
  const { impliedLab } = await import('../../lab/lifecycle.ts')
  const { askLab } = await import('../../lab/why.ts')
  return askLab(Lab.enter(flags.name ?? impliedLab()), from, to, flags)
}
