// The remedy for a kernel setting, on hosts with different files.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { stepsOf } from '../../../../src/base/remedy.ts'
import { readBootSettings } from '../../../../src/host/boot-settings.ts'
import { sysctlRemedy } from '../../../../src/host/faults/settings.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const ON = 'net.ipv4.ip_forward = 1'
const OFF = 'net.ipv4.ip_forward=0'
const OURS = { 'etc/sysctl.d/99-zz-flannelette.conf': ON }
const DEBIAN_12 = { 'etc/sysctl.d/99-sysctl.conf': '../sysctl.conf' }

/** A content that begins with `../` is the target of a link. */
function remedyMatching(files: Record<string, string>, assignment = 'net.ipv4.ip_forward=1'): string {
  const root = temporaryDirectory()
  for (const [name, content] of Object.entries(files)) {
    const path = join(root, name)
    mkdirSync(dirname(path), { recursive: true })
    if (content.startsWith('../')) symlinkSync(content, path)
    else writeFileSync(path, `${content}\n`)
  }
  return stepsOf(sysctlRemedy({ bootSettings: readBootSettings(root) }, assignment))[1]!.text
}

const ADD = /^[^.]* add it to a file in \/etc\/sysctl.d\.$/
const EDIT_CONF = /^[^.]* \/etc\/sysctl.conf, which would set it back\.$/

test.each([
  ['no file', {}, ADD],
  ['comments', { 'etc/sysctl.conf': `#${OFF}\n; ${OFF}`, 'etc/sysctl.d/README': OFF }, ADD],
  ['sysctl.conf, which is read last', { ...OURS, 'etc/sysctl.conf': OFF }, EDIT_CONF],
  ['sysctl.conf and its link', { ...DEBIAN_12, 'etc/sysctl.conf': OFF }, EDIT_CONF],
  ['a right sysctl.conf that systemd does not read', { 'etc/sysctl.conf': ON }, ADD],
  [
    'a later file, and the other name of the switch',
    { ...OURS, 'etc/sysctl.conf': ON, 'etc/sysctl.d/zz.conf': '-net/ipv4/conf/all/forwarding = 0' },
    /^[^.]* \/etc\/sysctl.d\/zz.conf, which would set it back\.$/,
  ],
  [
    'the file of a package',
    { 'etc/sysctl.d/10-own.conf': ON, 'usr/lib/sysctl.d/50-hard.conf': OFF },
    /^[^.]* \/etc\/sysctl.d whose name sorts after \/usr\/lib\/sysctl.d\/50-hard.conf\.$/,
  ],
  ['a hidden file', { 'etc/sysctl.d/50-hard.conf': '', 'usr/lib/sysctl.d/50-hard.conf': OFF }, ADD],
  [
    'right files',
    { ...OURS, 'etc/sysctl.d/10-hard.conf': OFF },
    /^\/etc\/sysctl.d\/99-zz-flannelette.conf already sets .* find the program/,
  ],
])('the lasting remedy with %s', (_, files, expected) => {
  expect(remedyMatching(files)).toMatch(expected)
})

test('a device with a dot is found in both notations', () => {
  for (const name of ['net/ipv4/conf/flannel.1/forwarding', 'net.ipv4.conf.flannel/1.forwarding']) {
    const files = { ...DEBIAN_12, 'etc/sysctl.conf': `${name} = 0` }
    expect(remedyMatching(files, 'net.ipv4.conf.flannel/1.forwarding=1')).toMatch(EDIT_CONF)
  }
})
