// Whether a reload of firewalld would discard a setting of the operator.
import { expect, test } from 'vitest'
import { parseSettings } from '../../../../src/host/firewall/firewalld-settings.ts'
import { findUnsaved } from '../../../../src/setup/firewall/firewalld.ts'

const zone = (title: string, { interfaces = '', sources = '', ports = '', rule = '' } = {}) =>
  `${title}\n  interfaces: ${interfaces}\n  sources: ${sources}\n  ports: ${ports}\n  rich rules: \n\t${rule}\n\n`

test.each([
  [zone('public (default, active)', { interfaces: 'eth0' }), false],
  [zone('trusted (active)', { sources: '10.88.0.0/16' }), false],
  [zone('public', { ports: '22/tcp' }), true],
  [zone('drop (active)', { sources: '192.0.2.99' }), true],
  [zone('public', { rule: 'rule family="ipv4" source address="192.0.2.99" drop' }), true],
])('%j', (running, isLost) => {
  const saved = parseSettings('zone', zone('public') + zone('trusted') + zone('drop'))
  expect(findUnsaved(parseSettings('zone', running), saved) !== undefined).toBe(isLost)
})
