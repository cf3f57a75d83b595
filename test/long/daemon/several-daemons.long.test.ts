// Two daemons on each of two hosts, whose networks differ in everything that a daemon makes on its host.
import { expect, test } from 'vitest'
import { execIn } from '../../support/host/own-namespace.ts'
import { answered } from '../../support/lab/answered.ts'
import { nodeOfNetwork, readyDaemon, runDaemons, twoHosts } from '../../support/lab/daemon-under-test.ts'

const RED = { Network: '10.66.0.0/16', Backend: { Type: 'vxlan', VNI: 7 } }
const RED_ON_4789 = { ...RED, Backend: { ...RED.Backend, Port: 4789 } }
const BLUE = { Network: '10.77.0.0/16', Backend: { Type: 'vxlan' } }

test.each([
  ['two kernel VTEPs that share a port', RED, ['--dataplane', 'kernel'], ['--dataplane', 'kernel']],
  ['iptables and nftables', { ...RED_ON_4789, EnableNFTables: true }, [], []],
  ['plain UDP and VXLAN', { Network: RED.Network, Backend: { Type: 'udp' } }, [], []],
  [
    'a kernel VTEP and a userspace one',
    RED_ON_4789,

    ['--dataplane', 'kernel'],
    [],
  ],
])(
  '%s side by side: both work, and a restart of one does not affect the other',
  async (_, redConfig, redFlags, blueFlags) => {
    const [first, second] = twoHosts()
    const more = ['--ip-masq', '--ip-blackhole-route', '--iptables-resync', '1']
    const reds = [first, second].map((host) => nodeOfNetwork(host, 'red', redConfig))
    const blues = [first, second].map((host) => nodeOfNetwork(host, 'blue', BLUE))
    const red = await runDaemons(reds, [...more, ...redFlags])
    const blue = await runDaemons(blues, [...more, ...blueFlags])
    const toRed = red[1]!.overlayAddress
    const toBlue = blue[1]!.overlayAddress
    expect([await answered(first.namespace, toRed), await answered(first.namespace, toBlue)]).toEqual([3, 3])

    const traffic = answered(first.namespace, toBlue, 100)
    expect(await red[0]!.end('SIGTERM')).toMatchObject({ exitCode: 0 })
    const again = await readyDaemon(reds[0]!, 1, [...more, ...redFlags])
    expect(await traffic).toBe(100)
    expect(await answered(first.namespace, toRed)).toBe(3)
    for (const daemon of [again, ...blue]) expect(daemon.output).not.toContain('firewall-repaired')
    for (const daemon of blue) expect(daemon.warnings).toEqual([])

    expect(await blue[0]!.end('SIGTERM')).toMatchObject({ exitCode: 0 })
    const last = await readyDaemon(blues[0]!, 1, [...more, ...blueFlags, '--on-exit', 'remove'])
    expect(await last.end('SIGTERM')).toMatchObject({ exitCode: 0 })
    expect(await answered(first.namespace, toRed)).toBe(3)
    const left = ['ip route show', 'ip link show', 'nft list ruleset']
      .map((command) => execIn(first.namespace, ...command.split(' ')))
      .join('\n')
    expect(left).toContain('10.66.')
    expect(left).not.toMatch(/10\.77\./)
  },
)
