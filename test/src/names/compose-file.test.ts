// The names of the services in a Compose file, and files that are none.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readServiceNames } from '../../../src/names/compose-file.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const FILE = `x-common:
  image: busybox
services: # three
    # The store
    DB:
        image: redis

# old:
    "app": {image: busybox}
    web.1: &web
        depends_on:
            cache: {}
volumes:
    data:
`

test.each([
  [FILE, ['db', 'app', 'web.1']],
  [FILE.replaceAll('\n', '\r\n'), ['db', 'app', 'web.1']],
  ['services:\n  db:', ['db']],
  ['volumes:\n  data:', []],
])('the services of file %#', (text, names) => {
  const path = `${temporaryDirectory()}/compose.yaml`
  writeFileSync(path, text)
  expect(readServiceNames(path)).toEqual(names)
})

test('a directory and a missing file have none', () => {
  const directory = temporaryDirectory()
  expect([directory, `${directory}/gone`].flatMap(readServiceNames)).toEqual([])
})
