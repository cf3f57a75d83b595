// The firewall programs: the version of iptables, the error for a missing program, the input of nft.
import { expect, test } from 'vitest'
import { Iptables, parseIptablesVersion } from '../../../../src/host/firewall/iptables.ts'
import { Nftables, replaceTable } from '../../../../src/host/firewall/nftables.ts'
import { remedyWithCommands } from '../../../support/commands/remedy-steps.ts'
import { temporaryPath } from '../../../support/host/this-process.ts'

const CURRENT = { variant: 'legacy', randomFully: true, wait: ['-w', '5'], restoreWait: ['--wait=5'] }
const OLD = { ...CURRENT, randomFully: false, restoreWait: [] }

test.each([
  ['iptables v1.8.9 (nf_tables)', { ...CURRENT, variant: 'nft' }],
  ['ip6tables v1.8.11 (legacy)', CURRENT],
  ['iptables v1.6.2', CURRENT],
  ['iptables v1.6.1', OLD],
  ['iptables v1.4.21', { ...OLD, wait: ['-w'] }],
  ['iptables v1.4.7', { ...OLD, wait: [] }],
  ['sh: not found', null],
])('"%s"', (line, version) => {
  expect(parseIptablesVersion(line)).toEqual(version)
})

test.each([
  ['iptables', 'iptables', () => new Iptables('ipv4', { randomFully: true })],
  ['ip6tables', 'iptables', () => new Iptables('ipv6', { randomFully: true })],
  ['nft', 'nftables', () => new Nftables({ randomFully: true })],
])('without %s the error names the package %s', async (program, debianPackage, make) => {
  temporaryPath()
  await expect(make().sync([])).rejects.toMatchObject({
    code: 'host-command',
    message: `the program \`${program}\` is missing`,
    remedy: remedyWithCommands(`apt-get install ${debianPackage}`),
  })
})

test('an nftables table is replaced in one transaction that also works the first time', () => {
  expect(replaceTable('bridge', 'faults', '')).toBe('table bridge faults {}\ndelete table bridge faults\n')
  expect(replaceTable('ip', 't', ' chain c {}')).toMatch(
    /^table ip t \{\}\ndelete table ip t\ntable ip t \{\n chain c \{\}\n\}\n$/,
  )
})
