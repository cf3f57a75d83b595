// What the file that switches forwarding on records, and which files of the owner make a host a router.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import {
  FORWARDING_FILE,
  forwardedBeforeLine,
  isRouterByOwner,
  readForwardedBefore,
} from '../../../src/host/own-forwarding.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const SWITCH = 'net.ipv4.ip_forward = 1\n'

function rootWith(files: Record<string, string>): string {
  const root = temporaryDirectory()
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return root
}

test.for([
  { before: 'everything' },
  { before: [] },
  {
    before: [
      { inputDevice: 'eth0.7', outputDevice: 'wg-home' },
      { inputDevice: 'wg-home', outputDevice: 'eth0.7' },
    ],
  },
] as const)('the file records $before for its family', ({ before }) => {
  const root = rootWith({ [FORWARDING_FILE]: `${forwardedBeforeLine('ipv4', before)}\n${SWITCH}` })
  expect(readForwardedBefore('ipv4', () => false, root)).toEqual(before)
  expect(readForwardedBefore('ipv6', () => true, root)).toBeNull()
})

test('a file without the comment closes a host whose forwarding was off', () => {
  expect(readForwardedBefore('ipv4', () => true, rootWith({ [FORWARDING_FILE]: SWITCH }))).toEqual([])
})

test.for([
  ['/etc/sysctl.d/60-router.conf', SWITCH, true],
  ['/etc/sysctl.conf', 'net.ipv4.conf.all.forwarding=1\r\n', true],
  ['/etc/ufw/sysctl.conf', 'net/ipv4/ip_forward=1\n', true],
  ['/etc/ufw/sysctl.conf', '#net/ipv4/ip_forward=1\n', false],
  ['/etc/sysctl.d/60-hardening.conf', 'net.ipv4.ip_forward = 0\n', false],
  ['/etc/sysctl.d/60-router.conf', 'net.ipv6.conf.all.forwarding = 1\n', false],
] as const)('%s with %j makes the host an IPv4 router: %s', ([path, text, isRouter]) => {
  expect(isRouterByOwner('ipv4', rootWith({ [FORWARDING_FILE]: SWITCH, [path]: text }))).toBe(isRouter)
})
