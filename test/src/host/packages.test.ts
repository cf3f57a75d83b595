// The command that installs packages, by distribution.
import { expect, test } from 'vitest'
import { installStep } from '../../../src/host/packages.ts'
import { commandsOfSteps } from '../../support/commands/remedy-steps.ts'

const PACKAGES = ['nftables', 'etcd-server', 'etcd-client']

test.each([
  ['ID=raspbian\nID_LIKE=debian\n', 'apt-get install nftables etcd-server etcd-client'],
  ['NAME="Alpine Linux"\nID=alpine\nVERSION_ID=3.21.0\n', 'apk add nftables etcd etcd-ctl'],
  ['ID="rocky"\nID_LIKE="rhel centos fedora"\n', 'dnf install nftables etcd'],
])('os-release %j gives: %s', (osRelease, command) => {
  expect(commandsOfSteps(installStep('Install them.', PACKAGES, osRelease))).toEqual([command])
})

test.each([
  ['ID=debian\n', 'apt-get install --no-install-recommends wireguard-tools'],
  ['ID=alpine\n', 'apk add wireguard-tools'],
])('wg comes without the kernel that Debian recommends: %j', (osRelease, command) => {
  expect(commandsOfSteps(installStep('Install wg.', ['wireguard-tools'], osRelease))).toEqual([command])
})

test("an unknown distribution gets Debian's names, and no command", () => {
  expect(installStep('Install them.', PACKAGES, 'ID=nixos\n')).toMatch(
    /^Install them\..*on Debian: nftables, etcd-server, etcd-client/,
  )
})
