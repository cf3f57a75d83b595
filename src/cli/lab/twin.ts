// `flannelette lab twin`: the frames of both dataplanes for one packet, side by side.

import { hexOf } from '../../../dataplane/index.ts'
import { EXIT } from '../../base/errors.ts'
import { table } from '../../base/table.ts'
import { type Terminal, terminalOf } from '../../base/terminal.ts'
import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import { captureTwins, compareTwins, type TwinDifference, type TwinFrames } from '../../learn/lab/twin.ts'
import { type LabFlags, printResult } from './subcommand.ts'

export function twinCommand(): CliCommand {
  return new CliCommand('twin')
    .description("send one packet through the kernel's VTEP and through the userspace one, and compare the bytes")
    .option('--name <name>', 'name of the temporary lab', 'twin')
    .option('-6', 'use IPv6 for pods and underlay')
    .example('flannelette lab twin', 'print both frames, and explain each difference')
    .example('flannelette lab twin -o json | jq -r .kernel', "print the kernel's frame as hex")
    .note('Needs tcpdump and a kernel with vxlan.')
    .exitCodes({ failed: 'failed, or the frames have an unexpected difference' })
    .outputForms()
    .action(async (flags: LabFlags & { readonly 6?: true }) => {
      const progress = (line: string) => void process.stderr.write(`${line}\n`)
      const frames = await captureTwins(flags.name, flags[6] ? 'ipv6' : 'ipv4', { progress, signal: interruption() })
      const differences = compareTwins(frames)
      const data = { kernel: hexOf(frames.kernel), userspace: hexOf(frames.userspace), differences }
      printResult(flags, data, twinText(frames, differences, terminalOf(process.stdout)))
      if (differences.some(({ kind }) => kind === 'unexpected')) process.exitCode = EXIT.failed
    })
}

const ROW_BYTES = 8

const twoDigits = (value: number) => value.toString(16).padStart(2, '0')

function twinText(
  { kernel, userspace }: TwinFrames,
  differences: readonly TwinDifference[],
  terminal: Terminal,
): string {
  const length = Math.max(kernel.length, userspace.length)
  const cell = (frame: Uint8Array, start: number) =>
    [...frame.subarray(start, start + ROW_BYTES)]
      .map((byte, index) => twoDigits(byte) + (kernel[start + index] === userspace[start + index] ? ' ' : '*'))
      .join(' ')
  const starts = Array.from({ length: Math.ceil(length / ROW_BYTES) }, (_, row) => row * ROW_BYTES)
  const dump = starts.map((start) => [`0x${twoDigits(start)}`, cell(kernel, start), cell(userspace, start)])
  const rows = differences.map((difference) => [
    `0x${twoDigits(difference.offset)}`,
    difference.field,
    difference.kernel,
    difference.userspace,
    `${difference.kind}: ${difference.meaning}`,
  ])
  return [
    table(['OFFSET', 'KERNEL', 'USERSPACE'], dump, terminal),
    table(['OFFSET', 'FIELD', 'KERNEL', 'USERSPACE', { title: 'MEANING', wrap: true }], rows, terminal),
    `${kernel.filter((byte, at) => byte === userspace[at]).length} of ${length} bytes are identical\n`,
  ].join('\n')
}
