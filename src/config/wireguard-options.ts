// The flags of the backend `wireguard`.
import { dirname, join, resolve } from 'node:path'
import type { FlagValues } from './flag-values.ts'

export interface WireguardOptions {
  /** A name in PATH, or an absolute path. */
  readonly program: string
  /** `null` without the flag: see `keyFileOf`. */
  readonly keyFile: string | null
  readonly socketDirectory: string
}

export function wireguardOptions(values: FlagValues): WireguardOptions {
  const program = values.text('wireguard-program')
  return {
    program: program.includes('/') ? resolve(program) : program,
    keyFile: values.last('wireguard-key-file')?.text ?? null,
    socketDirectory: resolve(values.text('wireguard-socket-dir')),
  }
}

/** The file of the flag, else of flannel's variable, else the one beside subnet.env: by default flannel's. */
export function keyFileOf(subnetFile: string, flagged: string | null = null, variable = ''): string {
  return flagged ?? (variable || join(dirname(subnetFile), 'wgkey'))
}

export function programSocket(socketDirectory: string, device: string): string {
  return `${socketDirectory}/${device}.sock`
}
