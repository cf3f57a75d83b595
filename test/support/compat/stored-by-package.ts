// The check that this build opens what the scripts of a package store.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { ROOT } from '../rules/source-tree.ts'
import type { FormatCheck } from './format-check.ts'
import { relocatedScript } from './relocated-script.ts'

export const PAUSED_UNITS = 'var/lib/flannelette/paused-units'

/**
 * Runs the service script of a build with `hostRoot` in place of /, and returns its calls of systemctl. That program is a
 * stand-in for which every unit is enabled.
 */
export async function runServiceScript(build: string, hostRoot: string, action: string): Promise<string[]> {
  const tools = temporaryDirectory()
  writeFileSync(`${tools}/service`, relocatedScript(`${build}/src/build/package/service.sh`, hostRoot))
  writeFileSync(`${tools}/systemctl`, `#!/bin/sh\necho "$*" >>${tools}/calls\necho enabled\n`, { mode: 0o755 })
  mkdirSync(`${hostRoot}/var/lib/flannelette`, { recursive: true })
  await run(['env', `PATH=${tools}:${process.env.PATH}`, 'sh', `${tools}/service`, action])
  return readFileSync(`${tools}/calls`, 'utf8').trimEnd().split('\n')
}

export const PACKAGE_CHECKS = {
  'paused units': async (files, directory) => {
    const calls = await runServiceScript(ROOT, directory, 'installed')
    // The stand-in has also reported the unit of the shared login as enabled. The package refuses a host that has that unit.
    const units = files[PAUSED_UNITS]!.trimEnd()
      .split('\n')
      .filter((unit) => unit !== 'flannelette-login')
    expect(units).toEqual(expect.arrayContaining(['flannelette', 'flannelette-etcd-keeper']))
    expect(calls).toEqual(units.map((unit) => `--quiet enable ${unit}`))
    expect(existsSync(`${directory}/${PAUSED_UNITS}`)).toBe(false)
  },
} satisfies Record<string, FormatCheck>
