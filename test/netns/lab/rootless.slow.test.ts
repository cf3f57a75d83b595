// The smallest lab of an ordinary user, and the guard of its directory. test/long/lab/rootless.long.test.ts has the rest.
// @module-tag user-namespaces
// @module-tag daemon
import { chownSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { labUser, NOBODY, sharedTmp } from '../../support/lab/lab-user.ts'

/** Refuses what nsenter 2.41 of Debian 13 cannot do, so that a machine with an older one shows the fault too. */
const STRICT_NSENTER = `#!/bin/sh
for word; do
  case $word in --user=*) has_file=1 ;; --target* | -t) has_target=1 ;; --*) ;; *) break ;; esac
done
if [ "$has_file$has_target" = 11 ]; then
  echo 'nsenter: reassociate to namespaces failed: Operation not permitted' >&2
  exit 1
fi
exec /usr/bin/nsenter "$@"
`

test('a lab starts without root, also where nsenter cannot combine a target with the file of a user namespace', async () => {
  const programs = sharedTmp()
  writeFileSync(`${programs}/nsenter`, STRICT_NSENTER, { mode: 0o755 })
  const { says, leftovers } = labUser({ programs: [programs] })
  await says('lab up --hosts 1 --pods 1')
  expect(await says('lab exec pod1.1 -- ping -c 1 10.244.1.1')).toContain('1 received')
  await says('lab down')
  expect(await leftovers()).toEqual([])
})

function openDirectoryOfUser(path: string): void {
  mkdirSync(path, { mode: 0o755 })
  chownSync(path, NOBODY, NOBODY)
}

test.each<[string, (path: string) => void]>([
  ['a directory of another user', (path) => mkdirSync(path, { mode: 0o755 })],
  ['a directory that others can enter', openDirectoryOfUser],
  ['a link', (path) => symlinkSync(dirname(path), path)],
])('%s in the place of the directory of labs is not used', async (_, create) => {
  const { tmp, tries, leftovers } = labUser()
  create(`${tmp}/flannelette-${NOBODY}`)
  expect((await tries('lab up')).stderr).toMatch(/is not a directory that only you can use\. Set TMPDIR/)
  expect(await leftovers()).toEqual([`flannelette-${NOBODY}`])
})
