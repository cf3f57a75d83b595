// Which limits on paths the unit's script gives a host. Scripts stand in for systemd; test/long/package has the
// real ones.

import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { STORE_DIRECTORY } from '../../../src/setup/etcd/layout.ts'
import { nodeUnit } from '../../../src/setup/services/units.ts'
import { sandbox } from '../../../src/tools/doctor/checks/start.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ROOT, textOf } from '../../support/rules/source-tree.ts'

const STAND_INS = {
  systemctl: 'if [ $1 = cat ]; then cat unit; else echo $1; fi',
  'systemd-run': 'test ! -e mounts-refused',
}

const EMPTY_HOST = String.raw`
cd "$0"; PATH=$0:$PATH
for directory in /run /var/lib /sys/fs; do mount -t tmpfs tmpfs $directory; done
mkdir -p /run/systemd/system /run/flannelette /var/lib/flannelette
lease() { printf '{"Content":"{\\"BackendType\\":\\"%s\\"}"}' $1 >/var/lib/flannelette/lease.json; }
start() { ./script sandbox flannelette.service; }
lease vxlan`

function onHost(script: string): Promise<string> {
  const directory = temporaryDirectory()
  for (const [name, text] of Object.entries(STAND_INS)) {
    writeFileSync(`${directory}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 })
  }
  writeFileSync(`${directory}/script`, textOf('src/build/package/systemd/flannelette-unit'), { mode: 0o755 })
  writeFileSync(`${directory}/unit`, textOf('src/build/package/systemd/flannelette.service'))
  writeFileSync(`${directory}/unit-of-init`, nodeUnit('/my tools/node', `${ROOT}/dist/src/main.js`))
  return run(['unshare', '--mount', 'sh', '-ec', `${EMPTY_HOST}\n${script}`, directory])
}

/** Returns what the drop-in leaves open after a start. */
async function openAfter(setup: string): Promise<string[]> {
  const dropIn = await onHost(`${setup}; start; cat /run/systemd/system/*/*`)
  const hides = (path: string) => new RegExp(`^InaccessiblePaths=.*-${path}( |$)`, 'm').test(dropIn)
  const closed = {
    run: dropIn.includes('\nProtectControlGroups=no') && !dropIn.includes('\nReadWritePaths=/run '),
    kernel: dropIn.includes('\nReadOnlyPaths=/dev /sys /proc/sys '),
    keys: ['/etc/ssh/ssh_host_ed25519_key', '/run/dbus'].every(hides),
    store: hides(STORE_DIRECTORY),
    shadow: hides('/etc/shadow'),
    sockets: ['/run/systemd/private', '/run/docker.sock'].every(hides),
    systemd: dropIn.includes('\nTemporaryFileSystem=/run/systemd'),
  }
  return Object.entries(closed).flatMap(([name, isClosed]) => (isClosed ? [] : [name]))
}

const ALL = ['run', 'kernel', 'keys', 'store', 'shadow', 'sockets', 'systemd']
const flags = (words: string) => `export FLANNELETTE_OPTS='${words}'`

test.each([
  [flags('--ip-masq'), []],
  ['cp unit-of-init unit', []],
  [flags('--subnet-file=/var/run/flannel/blue.env --etcd-keyfile /run/secrets/key'), []],
  [flags('--subnet-file=/run/flannel/blue.env --docker-opts-file "/run/docker_opts.env"'), ['run']],
  [flags('--store file:/run/store'), ['run']],
  ['export FLANNELD_SUBNET_FILE=/var/run/flannel-blue/subnet.env', ['run']],
  ['export FLANNELETTE_STATE_DIR=/dev/shm/state', ['run']],
  ['export WIREGUARD_KEY_FILE=/run/key', ['run']],
  [flags(`--etcd-cafile ${STORE_DIRECTORY}/ca.crt`), ['store']],
  ['mkdir /sys/fs/selinux; echo 1 >/sys/fs/selinux/enforce', ['shadow', 'sockets', 'systemd']],
  [': >mounts-refused', ALL],
  [flags('--allow-extension'), ALL],
  [flags('--ip-masq -allow-extension=true'), ALL],
  ['export FLANNELETTE_ALLOW_EXTENSION=true', ALL],
  ['export FLANNELETTE_ALLOW_EXTENSION=false', []],
  [`export FLANNELETTE_ALLOW_EXTENSION=1; ${flags('--allow-extension=false')}`, []],
  [`(${flags('--allow-extension')}; start); lease extension`, []],
  ['echo ExecStartPost=flannelette docker-opts >>unit', ALL],
  ['echo ExecStartPost=-+networkctl reload >>unit', ['systemd']],
  ['echo "#ExecStartPost=true" >>unit', []],
])('after `%s` the sandbox leaves open: %j', async (setup, open) => {
  expect(await openAfter(setup)).toEqual(open)
})

test('only a change is reported, and reloads systemd', async () => {
  const printed = await onHost('echo ExecStop=true >>unit; start; start')
  expect(printed).toMatch(/^On this host .* an Exec line of yours .*\ndaemon-reload\n$/)
})

test.each([
  ['/bin/sleep 1', [expect.stringContaining('without the prefix +')]],
  ['+/bin/sleep 1', []],
])('doctor says whether ExecStartPre=%s has lifted the limits', async (command, messages) => {
  const sandboxDropIn = await onHost(`echo ExecStartPre=${command} >>unit; start >log; cat /run/systemd/system/*/*`)
  const shown = sandbox({ sandboxDropIn }).filter(({ isAlwaysShown }) => isAlwaysShown)
  expect(shown.map(({ message }) => message)).toEqual(messages)
})
