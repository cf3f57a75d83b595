// The advice of `join` for a store that it cannot reach.
import { expect, test } from 'vitest'
import { FIRST_HOST, type Step, stepsOf } from '../../../../src/base/remedy.ts'
import { contactError } from '../../../../src/setup/logins/pinned-server.ts'

function stepsAfter(code: string, source: string | null) {
  const { remedy } = contactError('192.0.2.1:2479', { host: '192.0.2.1', port: 2479, source }, code, new Error(code))
  return stepsOf(remedy)
}

const withCommands = (list: readonly Step[]) => list.filter(({ command }) => command !== undefined)

test.each(['ETIMEDOUT', 'EHOSTUNREACH'])('after %s, the first commands admit this host to the first host', (code) => {
  const commands = [
    'ufw allow from 198.51.100.7 to any port 2479 proto tcp',
    "firewall-cmd --add-rich-rule 'rule family=ipv4 source address=198.51.100.7 port port=2479 protocol=tcp accept'",
    'iptables -I INPUT -s 198.51.100.7 -p tcp --dport 2479 -j ACCEPT',
    'flannelette doctor',
  ]
  expect(withCommands(stepsAfter(code, '198.51.100.7')).slice(0, 4)).toMatchObject(
    commands.map((command) => ({ command, host: FIRST_HOST })),
  )
})

test('without its own address, each rule has a placeholder', () => {
  const rule = { command: expect.stringContaining('ADDRESS'), hasPlaceholder: true }
  expect(withCommands(stepsAfter('ETIMEDOUT', null)).slice(0, 3)).toMatchObject([rule, rule, rule])
})
