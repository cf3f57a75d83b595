// Which rules in the files of ufw are ours.
import { expect, test } from 'vitest'
import { parseUfwRules } from '../../../../src/setup/firewall/ufw.ts'

const OURS = `comment=${Buffer.from('flannelette').toString('hex')}`
const TUNNEL = 'allow in on eth0 from 192.0.2.0/24 to 0.0.0.0/0 port 8472 proto udp'

test.each([
  [`allow udp 8472 0.0.0.0/0 any 192.0.2.0/24 in_eth0 ${OURS}`, TUNNEL, true],
  ['allow udp 8472 0.0.0.0/0 any 192.0.2.0/24 in_eth0', TUNNEL, false],
  ['allow udp 8472 0.0.0.0/0 any 192.0.2.0/24 in_eth0 comment=6d696e65', TUNNEL, false],
  [`deny udp 8472 0.0.0.0/0 any 192.0.2.0/24 in_eth0 ${OURS}`, TUNNEL, false],
  [
    `route:allow any any ::/0 any fd00::/48 in_podman1!out_eth0 ${OURS}`,
    'route allow in on podman1 out on eth0 from fd00::/48 to ::/0',
    true,
  ],
])('%s', (tuple, rule, isOurs) => {
  expect([...parseUfwRules(`*filter\n### tuple ### ${tuple}\nCOMMIT\n`)]).toEqual([[rule, isOurs]])
})
