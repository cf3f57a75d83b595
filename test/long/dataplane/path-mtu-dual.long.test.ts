// DF set on a node with a tunnel of each family: each tunnel has its own path MTU, and the status of a peer has the smaller.
import { expect, onTestFinished, test } from 'vitest'
import { IP_FAMILIES, IP_VERSIONS, type IpFamily } from '../../../src/base/ip-family.ts'
import { askDoctor, askPing } from '../../support/lab/ask-in-host.ts'
import { eventually, ipOn, labUnderTest, statusOf } from '../../support/lab/lab-under-test.ts'
import { onePing } from '../../support/scenarios/size-sweep.ts'

const lab = labUnderTest({ name: 'dualway', hosts: 2, pods: 1, family: 'dual', daemonArguments: ['--outer-df', 'set'] })
/** Underlay addresses of host2. */
const PEER = { ipv4: '192.168.56.12', ipv6: 'fd00:192:168:56::12' }

/** Two pings with DF of whole packets of so many bytes: the first may arrive before the change. */
async function pings(family: IpFamily, bytes: number): Promise<string> {
  const { address } = lab().endpoint('pod2.1', family)
  const ping = () => onePing(lab(), 'pod1.1', address, bytes)
  return (await ping()) + (await ping())
}

const BOTH_ANSWERED = / 1 received.* 1 received/s

/** Limits the path to host2 in that family by a route, as an operator may do. */
function limit(family: IpFamily, mtuBytes: number): void {
  ipOn(lab(), 'host1', `-${IP_VERSIONS[family]}`, 'route', 'add', PEER[family], 'dev', 'eth0', 'mtu', String(mtuBytes))
}

const pathMtu = () => statusOf(lab(), 'host1').peers[0]?.pathMtu

/** Findings of the peer matrix, notes included. */
async function peerFindings() {
  const { findings } = await askDoctor(lab(), 'host1', '--peers')
  return findings.filter(({ check }) => check === 'peer-matrix')
}

async function sizeSteps() {
  const { steps } = await askPing(lab(), 'host1', 'host2', '--count', '1')
  return steps.filter(({ name }) => name.startsWith('sizes'))
}

test('an MTU black hole of the IPv6 path is measured by ping, and reported by doctor for that tunnel alone', async () => {
  const here = (...words: string[]) => lab().exec('host2', ['nft', ...words])
  onTestFinished(async () => void (await here('delete', 'table', 'ip6', 'hole')))
  // 1400 bytes without the IPv6 header, which the length does not include.
  const rule = 'udp dport 8472 ip6 length > 1360 drop'
  await here(`add table ip6 hole; add chain ip6 hole input { type filter hook input priority 0; }
    add rule ip6 hole input ${rule}`)
  expect(await sizeSteps()).toMatchObject([
    { verdict: 'good', text: expect.stringMatching(/^over IPv4: 1450 passes, 1451 too big/) },
    { verdict: 'bad', text: 'over IPv6: 1330 passes, 1331 to 1430 are lost; expected 1430 (1500 − 70)' },
  ])
  expect(await peerFindings()).toMatchObject([
    {
      severity: 'error',
      message: expect.stringContaining(`${PEER.ipv6} (fd00:10:244:2::/64) answers packets of pods up to 1330 bytes`),
      remedy: expect.stringMatching(/Backend\.MTU=1400.* allow ICMPv6 "packet too big"/),
    },
  ])
})

test('the IPv4 path and the IPv6 path have separate limits', async () => {
  for (const family of IP_FAMILIES) expect(await pings(family, 1430)).toMatch(BOTH_ANSWERED)
  limit('ipv4', 1400)
  expect(await pings('ipv4', 1430)).toMatch(/mtu ?[=:] ?1350\b/)
  expect(await pings('ipv6', 1430)).toMatch(BOTH_ANSWERED)
  await eventually(() => expect(pathMtu()).toBe(1350))
  limit('ipv6', 1380)
  expect(await pings('ipv6', 1430)).toMatch(/mtu ?[=:] ?1310\b/)
  await eventually(() => expect(pathMtu()).toBe(1310))
  expect(await pings('ipv4', 1350)).toMatch(BOTH_ANSWERED)
  expect(await pings('ipv6', 1310)).toMatch(BOTH_ANSWERED)
  expect(await sizeSteps()).toMatchObject([
    {
      verdict: 'warning',
      text: expect.stringMatching(/^over IPv4: 1350 passes, .*pods learn the limit by ICMP and adapt$/),
    },
    {
      verdict: 'warning',
      text: expect.stringMatching(/^over IPv6: 1310 passes, .*pods learn the limit by ICMP and adapt$/),
    },
  ])
  expect(await peerFindings()).toMatchObject([
    { severity: 'note', message: expect.stringContaining('up to 1350 of 1450 bytes; pods learn the limit by ICMP') },
    { severity: 'note', message: expect.stringContaining('up to 1310 of 1430 bytes; pods learn the limit by ICMP') },
  ])
})
