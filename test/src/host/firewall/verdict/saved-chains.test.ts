// A remedy may add a rule only to a file that loads its chain at boot.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { readSavedRules } from '../../../../../src/host/firewall/verdict/saved-chains.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

const INPUT = { program: 'nft', table: 'inet filter', chain: 'input' }
const DEFINITION = 'table inet filter {\n\tchain input {\n\t}\n}'
const NFTABLES_UNIT = { 'systemd/system/sysinit.target.wants/nftables.service': '' }

function rootWith(files: Record<string, string>): string {
  const root = temporaryDirectory()
  for (const [name, text] of Object.entries(files)) {
    const path = join(root, 'etc', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  return root
}

test.each([
  ['defines the chain', DEFINITION, true],
  ['includes its file', 'include "/etc/nftables.d/*.nft"', true],
  ['includes other files', 'include "/etc/nftables.d/*.conf"', false],
  ['has it in a comment', DEFINITION.replace(/^/gm, '# '), false],
  ['has it in another family', DEFINITION.replace('inet ', ''), false],
  ['has it in another table', `table inet filter {}\n${DEFINITION.replace('filter', 'other')}`, false],
])('a file of nft that %s', (_, text, isSaved) => {
  const root = rootWith({ ...NFTABLES_UNIT, 'nftables.conf': text, 'nftables.d/own.nft': DEFINITION })
  expect(readSavedRules(INPUT, root)?.file).toBe(isSaved ? `${root}/etc/nftables.conf` : undefined)
})

test.each([
  [['input'], true],
  [['input', 'forward'], false],
])('a file that the chains %j include is a place for a rule: %s', (chains, isPlace) => {
  const blocks = chains.map((chain) => `chain ${chain} {\ninclude "/etc/end.nft"\n}\n`)
  const root = rootWith({
    ...NFTABLES_UNIT,
    'nftables.conf': `table inet filter {\n${blocks.join('')}}`,
    'end.nft': 'drop',
  })
  expect(readSavedRules(INPUT, root)!.lines.some(({ text }) => text === 'drop')).toBe(isPlace)
})

test("Debian's file counts only if its unit is enabled", () => {
  expect(readSavedRules(INPUT, rootWith({ 'nftables.conf': DEFINITION }))).toBeUndefined()
})

test('a file of iptables has the rules of its tables, and of no other', () => {
  const root = rootWith({
    'systemd/system/multi-user.target.wants/netfilter-persistent.service': '',
    'iptables/rules.v4': '*nat\n:OUTPUT ACCEPT [0:0]\nCOMMIT\n*filter\n:INPUT DROP [0:0]\nCOMMIT\n',
  })
  const linesOf = (program: string, table: string) =>
    readSavedRules({ program, table, chain: 'OUTPUT' }, root)?.lines.map(({ text }) => text)
  expect(linesOf('iptables', 'filter')).toEqual(['*filter', ':INPUT DROP [0:0]', 'COMMIT'])
  expect(linesOf('iptables', 'raw')).toBeUndefined()
  expect(linesOf('ip6tables', 'filter')).toBeUndefined()
})
