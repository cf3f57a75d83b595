// The flags of a running daemon, for the commands that check what its next start would meet.
import { readFileSync, readlinkSync } from 'node:fs'
import { resolve } from 'node:path'
import { orNull } from '../base/or-null.ts'
import { type Environment, FlagValues, type GivenFlags } from '../config/flag-values.ts'
import { parseRunFlags } from './start-flags.ts'

/** Returns the flags, with those that variables set; `null` if they cannot be read, or name the files of a pod. */
export function readDaemonFlags(pid: number): GivenFlags | null {
  return orNull(() => {
    const words = readList(`/proc/${pid}/cmdline`)
    const environment: Environment = Object.fromEntries(
      readList(`/proc/${pid}/environ`).map((entry) => entry.split(/=(.*)/s)),
    )
    const isInOtherPod = environment.KUBERNETES_SERVICE_HOST !== process.env.KUBERNETES_SERVICE_HOST
    if (!words.includes('run') || isInOtherPod) return null
    const values = new FlagValues(parseRunFlags(words.slice(words.indexOf('run') + 1), `pid ${pid}`), environment)
    const directory = readlinkSync(`/proc/${pid}/cwd`)
    return new Map(
      [...flagsSetIn(values)].map(([name, texts]) => [
        name,
        texts.map((text) => withAbsolutePath(name, text, directory)),
      ]),
    )
  })
}

export function flagsSetIn({ settings }: FlagValues): GivenFlags {
  const set = settings.filter(({ origin }) => origin !== 'default')
  return new Map(set.map(({ flag, values }) => [flag.name, values.map(({ text }) => text)]))
}

function readList(path: string): string[] {
  return readFileSync(path, 'utf8').split('\0').slice(0, -1)
}

function withAbsolutePath(flag: string, text: string, directory: string): string {
  if (flag === 'store') return text.replace(/(?<=^file:).+/, (path) => resolve(directory, path))
  return /(file|dir|path)$/.test(flag) ? resolve(directory, text) : text
}
