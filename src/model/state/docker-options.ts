// Converts subnet.env to options of a Docker daemon, byte for byte as flannel's mk-docker-opts.sh does. Unlike the script it
// checks and quotes the values: a shell or systemd reads the result as root.
import { formatPrefix, parsePrefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { parseDotenv, quoteRefusedValue } from './subnet-file.ts'

export interface DockerOptionsWanted {
  /** A line for each option. */
  readonly individual: boolean
  /** One line with all options; its name is `key`. */
  readonly combined: boolean
  readonly key: string
  /** True to include the option for masquerading. */
  readonly ipMasq: boolean
}

type Variables = ReadonlyMap<string, string>

const OPTION_NAME = /^\w*DOCKER_OPT_\w*$/

const isPrefix = (value: string) => parsePrefix(value) !== null
const isMtu = (value: string) => /^[1-9]\d*$/.test(value) && Number(value) >= 68 && Number(value) <= 65_536
const isBoolean = (value: string) => /^(?:true|false)$/i.test(value)

/**
 * Returns the file's text. As in a shell that has sourced subnet.env, variables of the environment with `DOCKER_OPT_` in
 * their name are included. @throws FlanneletteError `config-missing` for a value that is missing or invalid
 */
export function dockerOptions(
  subnetFile: string,
  environment: Readonly<Record<string, string | undefined>>,
  wanted: DockerOptionsWanted,
  path = 'subnet.env',
): string {
  const variables = new Map(
    Object.entries(environment).filter((entry): entry is [string, string] => entry[1] !== undefined),
  )
  for (const [name, value] of parseDotenv(subnetFile)) {
    if ((OPTION_NAME.test(name) || name === wanted.key) && value.includes('$')) {
      const message = `the subnet file ${path} has an unreadable ${name}: ${quoteRefusedValue(value)}`
      throw new FlanneletteError('config-missing', message, {
        remedy: 'Write the value itself in place of the variable.',
      })
    }
    variables.set(name, value)
  }
  const before = variables.get(wanted.key) ?? ''
  for (const [name, value] of ownOptions(variables, wanted, path)) variables.set(name, value)
  const options = [...variables]
    .filter(([name]) => OPTION_NAME.test(name))
    .sort(([one], [other]) => (one < other ? -1 : 1))
  const lines = wanted.individual ? options.map(([name, value]) => assignment(name, value)) : []
  if (wanted.combined) {
    const all = options.map(([, value]) => ` ${value}`).join('')
    lines.push(assignment(wanted.key, before === '' ? all : `${before} ${all}`))
  }
  return lines.join('')
}

/** Escapes what a shell interprets between double quotes; systemd's EnvironmentFile reads the same escapes. */
function assignment(name: string, value: string): string {
  return `${name}="${value.replace(/["$`\\]/g, '\\$&')}"\n`
}

function ownOptions(variables: Variables, { ipMasq }: DockerOptionsWanted, path: string): [string, string][] {
  const options: [string, string][] = []
  const isIpv6Only =
    variables.has('FLANNEL_IPV6_SUBNET') && !variables.has('FLANNEL_NETWORK') && !variables.has('FLANNEL_SUBNET')
  if (!isIpv6Only) options.push(['DOCKER_OPT_BIP', `--bip=${checked(variables, 'FLANNEL_SUBNET', isPrefix, path)}`])
  options.push(['DOCKER_OPT_MTU', `--mtu=${checked(variables, 'FLANNEL_MTU', isMtu, path)}`])
  // Either the container engine masquerades or flannel does.
  if (ipMasq)
    options.push([
      'DOCKER_OPT_IPMASQ',
      `--ip-masq=${checked(variables, 'FLANNEL_IPMASQ', isBoolean, path).toLowerCase() === 'false'}`,
    ])
  return options
}

function checked(variables: Variables, name: string, isValid: (value: string) => boolean, path: string): string {
  const value = variables.get(name)
  if (value !== undefined && isValid(value)) return value
  const problem = value === undefined ? `contains no ${name}` : `has an unreadable ${name}: ${quoteRefusedValue(value)}`
  throw new FlanneletteError('config-missing', `the subnet file ${path} ${problem}`, {
    remedy: steps(
      step(
        'A running daemon writes this file. Check that the daemon is running, and start it if it is not.',
        sh`flannelette status`,
      ),
      'If the daemon writes a different file, pass that path with -f.',
    ),
  })
}

/** Returns the node's subnet as its first address with a length; `null` if the file does not contain it. */
export function routeToSubnet(subnetFile: string): string | null {
  const prefix = parsePrefix(parseDotenv(subnetFile).get('FLANNEL_SUBNET') ?? '')
  return prefix === null ? null : formatPrefix(prefix)
}
