// The names of nodes as operators read and type them.
import { expect, test } from 'vitest'
import { isHostName } from '../../../../src/base/host-name.ts'
import { addressAndName, nodeNamed, uniqueNames } from '../../../../src/model/status/node-names.ts'

const NODES = [
  { publicIp: '192.0.2.1', hostName: 'DB1.example.org' },
  { publicIp: '192.0.2.2', hostName: 'raspberrypi' },
  { publicIp: '192.0.2.3', hostName: 'raspberrypi' },
  { publicIp: '192.0.2.4', nodeName: 'worker' },
  { publicIp: '192.0.2.5', hostName: 'worker.example.org' },
  { publicIp: '192.0.2.6' },
]

test('a whole name counts before a first label, in any case', () => {
  const found = ['db1', 'db1.example.org', 'worker', 'db', ''].map((word) => nodeNamed(word, NODES)?.publicIp)
  expect(found).toEqual(['192.0.2.1', '192.0.2.1', '192.0.2.4', undefined, undefined])
})

test('a shared name selects no node, and labels none', () => {
  expect(() => nodeNamed('raspberrypi', NODES)).toThrow('2 nodes have the name "raspberrypi"')
  expect(NODES.map(uniqueNames(NODES)).slice(0, 4)).toEqual(['DB1.example.org', '192.0.2.2', '192.0.2.3', 'worker'])
  expect(NODES.map(addressAndName).slice(4)).toEqual(['192.0.2.5 (worker.example.org)', '192.0.2.6'])
})

test.each(['', '-o', '192.0.2.1', 'fd00::1', '10.244.1.0/24', 'a b', 'a\n', '\u001b[2J', '<b>', 'a'.repeat(254)])(
  '%j is not the name of a host',
  (text) => {
    expect(isHostName(text)).toBe(false)
  },
)
