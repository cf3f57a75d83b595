// Decodes the backend `extension`.
import type { BackendSettings, ExtensionCommands } from '../backend-config.ts'
import type { FieldKinds, JsonFields } from '../json-fields.ts'
import type { NetworkConfig } from '../network-config.ts'
import { noticeOn, withoutTunnel } from './settings.ts'

export const EXTENSION_KEYS = {
  Type: 'string',
  PreStartupCommand: 'string',
  PostStartupCommand: 'string',
  SubnetAddCommand: 'string',
  SubnetRemoveCommand: 'string',
  Shell: 'boolean',
} as const satisfies FieldKinds

/** Keys of the commands, in the order in which the commands run. */
export const COMMAND_KEYS = {
  preStartup: 'PreStartupCommand',
  postStartup: 'PostStartupCommand',
  subnetAdd: 'SubnetAddCommand',
  subnetRemove: 'SubnetRemoveCommand',
} as const

/** Syntax that only a shell interprets, with its name. A lone `&`, `*` or `~` is too often a plain argument. */
const SHELL_SYNTAX: readonly (readonly [RegExp, string])[] = [
  [/["']/, 'quotes'],
  [/;/, '";"'],
  [/&&/, '"&&"'],
  [/\|/, '"|"'],
  [/[<>]/, '"<" or ">"'],
  [/`|\$\(/, 'a command substitution'],
  [/\\/, 'a backslash'],
  [/^\s*(export|cd|if|for|while|set|source|eval|exec)\s/, 'a shell keyword or builtin'],
  [/^\s*\w+=/, 'an assignment'],
]

/** flannel starts no shell: it splits commands at white space and inserts variables. A notice names shell syntax. */
export function extensionBackend(config: NetworkConfig, fields: JsonFields): BackendSettings {
  const given = fields.all(EXTENSION_KEYS)
  const shell = given.Shell ?? false
  const commandOf = (key: (typeof COMMAND_KEYS)[keyof typeof COMMAND_KEYS]) => given[key]?.trim() || null
  const commands: ExtensionCommands = {
    preStartup: commandOf(COMMAND_KEYS.preStartup),
    postStartup: commandOf(COMMAND_KEYS.postStartup),
    subnetAdd: commandOf(COMMAND_KEYS.subnetAdd),
    subnetRemove: commandOf(COMMAND_KEYS.subnetRemove),
    shell,
  }
  const notices = Object.values(COMMAND_KEYS).flatMap((key) => {
    const text = commandOf(key) ?? ''
    const found = SHELL_SYNTAX.filter(([pattern]) => pattern.test(text)).map(([, name]) => name)
    if (shell || found.length === 0) return []
    const problem = `contains ${found.join(', ')}, but runs without a shell, as in flannel`
    return [noticeOn(key, `${problem}. Put the command into a script, or set Backend.Shell to true.`)]
  })
  return { ...withoutTunnel(config), commands, notices }
}
