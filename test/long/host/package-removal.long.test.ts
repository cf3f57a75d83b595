// The order of a package's purge, with recording stand-ins for the programs and with an empty /etc, /run and /var/lib.
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { linesOf } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const NODE_WITH_PODMAN = `
for directory in /etc /run /var/lib; do mount -t tmpfs tmpfs $directory; done
mkdir /etc/flannelette /var/lib/flannelette
touch /etc/flannelette/setup.json /var/lib/flannelette/podman.nft
PATH=$0/bin:$PATH sh "$0/lib/service" purging`

test.each([
  ['are disconnected before the host leaves', 'flannelette', ['web', 'db']],
  ['of a foreign network with that name stay connected', '', []],
])('containers %s', async (_, labelled, disconnected) => {
  const prefix = temporaryDirectory()
  for (const name of ['bin', 'lib']) mkdirSync(`${prefix}/${name}`)
  copyFileSync(`${ROOT}/src/build/package/service.sh`, `${prefix}/lib/service`)
  const podman = `case $* in 'network ls'*label=*) echo ${labelled} ;; ps*--all*) echo web; echo db ;; esac`
  for (const [name, answer] of Object.entries({ podman, flannelette: '', systemctl: '' })) {
    const script = `#!/bin/sh\necho "${name} $*" >>${prefix}/calls\n${answer}\n`
    writeFileSync(`${prefix}/bin/${name}`, script, { mode: 0o755 })
  }
  await run(['unshare', '--mount', 'sh', '-ec', NODE_WITH_PODMAN, prefix])
  const calls = linesOf(readFileSync(`${prefix}/calls`, 'utf8')).filter((call) => /disconnect|leave/.test(call))
  expect(calls).toEqual([
    ...disconnected.map((name) => `podman network disconnect flannelette ${name}`),
    'flannelette leave --yes --force',
  ])
})
