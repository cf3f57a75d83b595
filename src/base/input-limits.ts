// The limit of each kind of input, far above real use. docs/limits.md prints this table.

import { FlanneletteError } from './errors.ts'
import { placeholder, type Remedy, sh, step, steps } from './remedy.ts'

const KIB = 1024
const MIB = 1024 * KIB

interface InputLimit {
  /** The kind of input with its article, as messages name it. */
  readonly noun: string
  readonly most: number
  readonly unit: 'bytes' | 'characters' | 'terms' | 'tokens' | 'headers'
  readonly remedy: Remedy
}

const ONE_CONTEXT = step('Extract the current context, and use only that.', sh`kubectl config view --minify --flatten`)
const WRONG_FILE = 'Check that this is the right file.'

function ofBytes(noun: string, most: number, remedy: Remedy = WRONG_FILE): InputLimit {
  return { noun, most, unit: 'bytes', remedy }
}

export const INPUT_LIMITS = {
  networkConfig: ofBytes('a network config', 256 * KIB),
  leaseValue: ofBytes('a lease value', 64 * KIB, 'Delete the lease, or restart the node that holds it.'),
  hostName: { noun: 'the name of a host', most: 253, unit: 'characters', remedy: 'Give a shorter name.' },
  etcdV2Response: ofBytes("an answer of etcd's API v2", 64 * MIB, 'Check --etcd-endpoints and --etcd-prefix.'),
  subnetFile: ofBytes('a subnet.env', 64 * KIB),
  kubeconfig: ofBytes('a kubeconfig', 4 * MIB, ONE_CONTEXT),
  // The parser of YAML keeps objects for each token, and 4 MiB hold millions of them.
  kubeconfigTokens: { noun: 'a kubeconfig', most: 200_000, unit: 'tokens', remedy: ONE_CONTEXT },
  certificate: ofBytes('a certificate or key file', 4 * MIB),
  secret: ofBytes('a token or password file', 64 * KIB),
  cloudResponse: ofBytes(
    'an answer of a cloud with all its pages',
    4 * MIB,
    'Check the endpoint, and delete unused routes and tables.',
  ),
  cniInput: ofBytes(
    'the input of the CNI plugin',
    4 * MIB,
    'Check the network configuration of the container runtime.',
  ),
  cniData: ofBytes('a file of the CNI data directory', 4 * MIB, 'Remove the file.'),
  runtimeFile: ofBytes("a container runtime's file with names", 4 * MIB, 'Give the address of the pod.'),
  stateFile: ofBytes('a state file', 64 * MIB, 'Remove the file if no other program needs it.'),
  backup: ofBytes('a backup of the store, unpacked', 3072 * MIB, step('Shrink the store.', sh`etcdctl defrag`)),
  backupFields: ofBytes('a backup without its snapshot', 4 * MIB),
  traceLine: ofBytes('a line of a trace file', 4 * MIB),
  pastedText: ofBytes(
    'input that is neither pcap nor pcapng',
    MIB,
    steps(
      step('Explain only a part of the input.', sh`head -n 2000 ${placeholder('FILE')} | flannelette explain`),
      step('Or capture to a pcap file, which may have any size.', sh`tcpdump -w ${placeholder('FILE')}`),
    ),
  ),
  benchResult: ofBytes('a bench result', 4 * MIB),
  labCloudCall: ofBytes("a call to a lab's cloud", 64 * KIB, 'Send one route in a call.'),
  filter: {
    noun: 'a filter',
    most: 4096,
    unit: 'characters',
    remedy: 'Name a range with `net` instead of many hosts.',
  },
  // The optimiser of libpcap takes half a second for 128 ports, and minutes for as many as 4096 characters hold.
  filterTerms: { noun: 'a filter', most: 128, unit: 'terms', remedy: 'Name ranges with `net` and `portrange`.' },
  // The longest scenario that the playground can write has 3 million.
  playgroundLink: {
    noun: 'a link of the playground',
    most: 4_000_000,
    unit: 'characters',
    remedy: 'Ask for a new link.',
  },
  packetHeaders: { noun: 'a packet', most: 64, unit: 'headers', remedy: 'Read the rest of the packet with Wireshark.' },
} as const satisfies Record<string, InputLimit>

export type InputKind = keyof typeof INPUT_LIMITS

/** Returns a limit with its unit: `64 KiB`, `4 MiB`, `64 headers`. */
export function formatLimit(kind: InputKind): string {
  const { most, unit } = INPUT_LIMITS[kind]
  if (unit !== 'bytes') return `${most} ${unit}`
  return most >= MIB ? `${most / MIB} MiB` : `${most / KIB} KiB`
}

export class InputTooLargeError extends FlanneletteError {
  /** The message without the name of the input. */
  readonly why: string

  /** @param name the path, or words such as `standard input` */
  constructor(name: string, kind: InputKind) {
    const { noun, remedy } = INPUT_LIMITS[kind]
    const excess = `has more than ${formatLimit(kind)}, the limit for ${noun}`
    super('input-too-large', `${name} ${excess}`, { remedy })
    this.why = `it ${excess}`
  }
}

/** @param size in the unit of the kind @throws InputTooLargeError */
export function refusePastLimit(name: string, kind: InputKind, size: number): void {
  if (size > INPUT_LIMITS[kind].most) throw new InputTooLargeError(name, kind)
}
