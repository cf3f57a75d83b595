// The table of underlay choices, on answers of `ip` that test/uml/underlay-choice.test.ts has recorded.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { outcomeOf, testUnderlayCases } from '../../../support/underlay/cases.ts'
import { RECORDING } from '../../../support/underlay/hosts.ts'

const LINES = readFileSync(RECORDING, 'utf8').split('\n')

/** `edit` changes the text of the answer. */
async function replay<T>(host: string, args: readonly string[], edit = (line: string) => line): Promise<T[]> {
  const line = LINES.find((one) => one.startsWith(`["${host}","${args.join(' ')}",`))
  if (line === undefined) throw new Error('not recorded: RECORD_UNDERLAY=1 npm run test:uml -- underlay-choice')
  return JSON.parse(edit(line))[2] ?? Promise.reject(new Error('ip failed'))
}

testUnderlayCases(replay)

/** The plain host, on which an address has these flags when it is read for the first time. */
function atFirst(address: string, flags: string) {
  let reads = 0
  const local = `"local":"${address}"`
  return <T>(...args: string[]) => {
    return replay<T>('plain', args, (line) => (reads++ === 0 ? line.replace(local, `${local},${flags}`) : line))
  }
}

test.each([
  ['the previous address', 'was=2001:db8::9', '2001:db8::9'],
  ['the only address', 'iface=eth1', '2001:db8:1::1'],
])('a start waits for duplicate address detection of %s', async (_, input, address) => {
  expect(await outcomeOf(`ipv6 ${input}`, atFirst(address, '"tentative":true'))).toContain(` ${address} `)
})

test('a duplicate address is refused', async () => {
  const outcome = await outcomeOf('ipv6 iface=eth1', atFirst('2001:db8:1::1', '"tentative":true,"dadfailed":true'))
  expect(outcome).toContain('2001:db8:1::1 is in use by another host')
})
