// Paths inside the root directory of a container.
import { mkdirSync, symlinkSync } from 'node:fs'
import { expect, test } from 'vitest'
import { resolveBelow } from '../../../../src/model/instances/flanneld-process.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

function rootWithLink(target: string): string {
  const root = temporaryDirectory()
  mkdirSync(`${root}/var`)
  symlinkSync(target, `${root}/var/run`)
  return root
}

test.each(['/run', '../run', '../../../../run'])('a link to %s stays in the container', (target) => {
  const root = rootWithLink(target)
  expect(resolveBelow(root, '/var/run/token')).toBe(`${root}/run/token`)
})

test('a loop of links is an error', () => {
  expect(() => resolveBelow(rootWithLink('/var/run'), '/var/run/token')).toThrow('too many levels')
})
