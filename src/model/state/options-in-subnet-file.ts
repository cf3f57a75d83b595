// Docker options inside subnet.env. A widespread unit lets mk-docker-opts.sh replace subnet.env by the options that it makes
// of it, and Docker reads them there. The daemon keeps such lines beside its own, and keeps their values true.
import { formatSubnetFile, type SubnetFile } from './subnet-file-text.ts'

/** The script writes every line in this form. */
const QUOTED_ASSIGNMENT = /^([A-Za-z_]\w*)="(.*)"$/
/** An option whose value comes from subnet.env, with the blank before it. */
const DERIVED_OPTION = /(^| )--(bip|mtu|ip-masq)=\S*/g

/** Returns whether the line is an option, or the variable with all options, whatever its name. */
function isOptionLine(line: string): boolean {
  const [, name = '', value = ''] = QUOTED_ASSIGNMENT.exec(line) ?? []
  return name.includes('DOCKER_OPT_') || value.search(DERIVED_OPTION) >= 0
}

/** Returns whether the text has options and nothing else, as the script leaves it. */
export function hasOnlyOptions(text: string): boolean {
  return text.endsWith('\n') && text.slice(0, -1).split('\n').every(isOptionLine)
}

/** Returns the lines of a text that are no options. */
export function withoutOptions(text: string): string {
  const lines = text.split(/(?<=\n)/)
  return lines.filter((line) => !isOptionLine(line.trimEnd())).join('')
}

/** Returns the option lines of a text, with the subnet, MTU and masquerading of the node. */
export function currentOptions(text: string, node: SubnetFile): string {
  const values: Readonly<Record<string, string | undefined>> = {
    bip: /^FLANNEL_SUBNET=(.*)$/m.exec(formatSubnetFile(node))?.[1],
    mtu: `${node.mtuBytes}`,
    // Either the container engine masquerades or flannel does.
    'ip-masq': `${!node.ipMasq}`,
  }
  const current = (_: string, blank: string, option: string) =>
    values[option] === undefined ? '' : `${blank}--${option}=${values[option]}`
  const options = changeValues(text, (value) => value.replace(DERIVED_OPTION, current))
  return withoutRepetitions(options)
}

/**
 * Returns the option lines of a text with each option once. The script reads its earlier result from the file, and appends
 * two blanks and all options to it. A value that begins without a blank begins with options of the operator.
 */
function withoutRepetitions(text: string): string {
  return changeValues(text, (value) => {
    const runs = value.split(/ (?= )/)
    const isGenerated = (run: string) => run.startsWith(' ') && run.includes(' --mtu=')
    const last = runs.findLastIndex(isGenerated)
    return runs.filter((run, index) => index === last || !isGenerated(run)).join(' ')
  })
}

function changeValues(text: string, change: (value: string) => string): string {
  const lines = text.split('\n').filter(isOptionLine)
  const changeLine = (_: string, name: string, value: string) => `${name}="${change(value)}"\n`
  return lines.map((line) => line.replace(QUOTED_ASSIGNMENT, changeLine)).join('')
}

/** Returns the value of the last `--bip`, which counts for Docker: the first address of the subnet, with its length. */
export function bridgeAddressIn(options: string): string | undefined {
  return [...options.matchAll(/--bip=([\d./]+)/g)].at(-1)?.[1]
}
