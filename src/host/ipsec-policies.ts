// The IPsec policies of a host that transform or block packets. `ip xfrm` has no JSON.
import { attempt, type InNamespace } from './command.ts'

export interface IpsecPolicy {
  /** The prefixes of its selector. Protocol, ports and mark may narrow it further. */
  readonly source: string
  readonly destination: string
  readonly direction: 'input' | 'forward' | 'output'
}

const DIRECTIONS = { in: 'input', fwd: 'forward', out: 'output' } as const

/** A policy of a socket has no `dir`. One without a template or `action block` lets packets pass as they are. */
const ACTING_POLICY = /^src (\S+) dst (\S+) .*\bdir (in|fwd|out) .*\b(?:tmpl|action block)\b/gm

/** Returns none for a kernel without IPsec, on which the command fails. */
export async function readIpsecPolicies(where: InNamespace): Promise<IpsecPolicy[]> {
  const { stdout } = await attempt(['ip', '-oneline', 'xfrm', 'policy', 'list'], where)
  return [...stdout.matchAll(ACTING_POLICY)].map(([, source = '', destination = '', direction]) => ({
    source,
    destination,
    direction: DIRECTIONS[direction as keyof typeof DIRECTIONS],
  }))
}
