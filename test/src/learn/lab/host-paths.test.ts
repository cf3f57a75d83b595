// The /etc/cni of a lab's host, with a temporary directory in place of the machine's.
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { copyMachineCniConfig, writeDefaultCniConfig } from '../../../../src/learn/lab/host-paths.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const FLANNEL = '10-flannel.conflist'
const DEFAULTS = { [FLANNEL]: expect.stringContaining('"cbr0"') }

function directories() {
  const root = temporaryDirectory()
  const machine = `${root}/machine/net.d`
  const host = `${root}/host/net.d`
  mkdirSync(machine, { recursive: true })
  writeDefaultCniConfig(`${root}/host`)
  const seenOnHost = (): Record<string, string> => {
    copyMachineCniConfig(`${root}/machine`, `${root}/host`)
    return Object.fromEntries(readdirSync(host).map((name) => [name, readFileSync(`${host}/${name}`, 'utf8')]))
  }
  return { machine, host, seenOnHost }
}

test.each(['20-own.conf', FLANNEL])("a host follows the machine's %s as it comes, changes and goes", (name) => {
  const { machine, seenOnHost } = directories()
  for (const text of ['first', 'second']) {
    writeFileSync(`${machine}/${name}`, text)
    expect(seenOnHost()).toEqual({ ...DEFAULTS, [name]: text })
  }
  rmSync(`${machine}/${name}`)
  expect(seenOnHost()).toEqual(DEFAULTS)
})

test('what a program has written or deleted on the host stays so', () => {
  const { machine, host, seenOnHost } = directories()
  writeFileSync(`${host}/20-own.conf`, 'host')
  rmSync(`${host}/${FLANNEL}`)
  for (const name of ['20-own.conf', FLANNEL]) writeFileSync(`${machine}/${name}`, 'machine')
  expect(seenOnHost()).toEqual({ '20-own.conf': 'host' })
})

test('other users cannot read a copy', () => {
  const { machine, host, seenOnHost } = directories()
  writeFileSync(`${machine}/kubeconfig`, 'token')
  seenOnHost()
  expect(statSync(`${host}/kubeconfig`).mode & 0o777).toBe(0o600)
})
