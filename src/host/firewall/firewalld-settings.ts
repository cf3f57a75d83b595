// The zones and policies of firewalld as one list of settings.

import { run } from '../command.ts'

/** One entry of a list. `object` is `zone NAME` or `policy NAME`. */
export interface Setting {
  readonly object: string
  readonly list: string
  readonly value: string
}

/** Runs a command on one of the two configurations of firewalld. */
export type Configuration = (...words: readonly string[]) => Promise<string>

export const running: Configuration = (...words) => run(['firewall-cmd', ...words])
export const permanent: Configuration = (...words) => running('--permanent', ...words)
export const offline: Configuration = (...words) => run(['firewall-offline-cmd', ...words])

export const keyOf = ({ object, list, value }: Setting): string => `${object} ${list} ${value}`

/** Returns each remaining setting once. */
export function without(all: readonly Setting[], others: readonly Setting[]): Setting[] {
  const byKey = new Map(all.map((setting) => [keyOf(setting), setting]))
  for (const setting of others) byKey.delete(keyOf(setting))
  return [...byKey.values()]
}

/** Reads the output of `--list-all-zones` or `--list-all-policies`. */
export function parseSettings(kind: 'zone' | 'policy', listing: string): Setting[] {
  return listing.split(/\n(?=\S)/).flatMap((block) => {
    const object = `${kind} ${/^\S*/.exec(block)![0]}`
    const inLists = [...block.matchAll(/^ +([\w-]+?)s?: (.*)$/gm)].flatMap(([, list = '', values = '']) =>
      values.split(' ').map((value) => ({ object, list, value })),
    )
    // Each rich rule and each forwarded port has a line.
    const inLines = [...block.matchAll(/^\t(.*?) *$/gm)].map(([, value = '']) => ({
      object,
      list: value.startsWith('rule ') ? 'rich-rule' : 'forward-port',
      value,
    }))
    return [...inLists, ...inLines].filter(({ value }) => value !== '')
  })
}

export async function readSettings(configuration: Configuration): Promise<Setting[]> {
  const [zones, policies] = await Promise.all([configuration('--list-all-zones'), configuration('--list-all-policies')])
  return [...parseSettings('zone', zones), ...parseSettings('policy', policies)]
}
