// What `token` and `invite` share: the lifetime of a token, and the line that they print.
import { InvalidArgumentError, Option } from 'commander'
import { shellCommand } from '../../base/shell-command.ts'
import { formatMinute } from '../../base/text.ts'
import { parseDuration } from '../../command/option-values.ts'
import { type OutputForm, resultText, type Writers } from '../../command/result.ts'
import type { PrintedToken } from '../../setup/admission/tokens.ts'
import { DEFAULT_LIFETIME_MS } from '../../setup/logins/token-record.ts'
import { printedProgress } from '../setup/progress.ts'

const MAX_LIFETIME_HOURS = 87_600

export function lifetimeOption(): Option {
  const option = new Option('--ttl <duration>', 'how long the token admits hosts, such as 30m or 168h; 0 never expires')
  return option.argParser(parseLifetime).default(DEFAULT_LIFETIME_MS, '24h')
}

function parseLifetime(text: string): number {
  const lifetimeMs = parseDuration(text)
  // Less than a millisecond is rounded to 0 too.
  if (!/[1-9]/.test(text) || (lifetimeMs >= 1000 && lifetimeMs <= MAX_LIFETIME_HOURS * 3_600_000)) return lifetimeMs
  throw new InvalidArgumentError(`It must be 0, or from 1s to ${MAX_LIFETIME_HOURS}h.`)
}

/** @param fields further fields of the result */
export async function printToken(
  { text: token, expiresAtMs }: PrintedToken,
  fields: Readonly<Record<string, unknown>>,
  { output, quiet }: { readonly output: OutputForm; readonly quiet?: true },
  directory: string,
  { out, err }: Writers,
): Promise<void> {
  const { readJoinAddress } = await import('../../setup/members/provision.ts')
  const address = readJoinAddress(directory)
  const end = expiresAtMs === null ? 'never expires' : `expires at ${formatMinute(expiresAtMs)}`
  if (!quiet) printedProgress(err).note(`the token ${end}`)
  const expiresAt = expiresAtMs === null ? null : new Date(expiresAtMs).toISOString()
  const text = quiet ? token : shellCommand('flannelette', 'join', address, '--token', token)
  out(resultText(output, { ...fields, address, token, expiresAt }, `${text}\n`))
}
