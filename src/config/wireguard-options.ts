// The flags of the backend `wireguard`.
import { dirname, join, resolve } from 'node:path'
import type { FlagValues } from './flag-values.ts'

export interface WireguardOptions {
  /** `auto` unless the operator has set `--dataplane`. */
  readonly implementation: 'auto' | 'kernel' | 'program'
  /** A name in PATH, or an absolute path. */
  readonly program: string
  /** `null` without the flag: see `keyFileOf`. */
  readonly keyFile: string | null
  readonly socketDirectory: string
}

const IMPLEMENTATIONS = { auto: 'auto', kernel: 'kernel', userspace: 'program' } as const

export function wireguardOptions(values: FlagValues): WireguardOptions {
  const isChosen = values.settings.some(({ flag, origin }) => flag.name === 'dataplane' && origin !== 'default')
  const program = values.text('wireguard-program')
  return {
    implementation: isChosen ? IMPLEMENTATIONS[values.choice<keyof typeof IMPLEMENTATIONS>('dataplane')] : 'auto',
    program: program.includes('/') ? resolve(program) : program,
    keyFile: values.last('wireguard-key-file')?.text ?? null,
    socketDirectory: resolve(values.text('wireguard-socket-dir')),
  }
}

/** The file of the flag, else of flannel's variable, else the one beside subnet.env: by default flannel's. */
export function keyFileOf(subnetFile: string, flagged: string | null = null, variable = ''): string {
  return flagged ?? (variable || join(dirname(subnetFile), 'wgkey'))
}
