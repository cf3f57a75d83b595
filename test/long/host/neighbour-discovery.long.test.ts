// Unlike ARP, neighbour discovery passes the firewall: a host that refuses it on the pods' bridge has no IPv6 pods.
import { expect, test } from 'vitest'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { downAtEnd, outputOn } from '../../support/lab/lab-under-test.ts'

const NFT = `nft 'table inet host { chain input { type filter hook input priority 0; policy drop;
  iifname { lo, eth0, flannel.1 } accept; ct state established,related accept; }; }'`
const IPTABLES = `ip6tables -N WALL; ip6tables -A WALL -j REJECT; ip6tables -A INPUT -i cni0 -j WALL
  ip6tables -A OUTPUT -o cni0 -p ipv6-icmp --icmpv6-type 136 -j DROP`

test.for([
  ['nft', NFT],
  ['ip6tables', IPTABLES],
])('doctor restores neighbour discovery that %s refuses, and opens the host no further', async ([, rules]) => {
  downAtEnd('neighbour')
  const lab = await Lab.up({ name: 'neighbour', hosts: 2, pods: 1, ipv6: true })
  const { stateDirectory } = hostFiles(lab.name, 'host1')
  const forget = () =>
    Promise.all(['host1', 'pod1.1'].map((name) => outputOn(lab, name, 'ip', '-6', 'neigh', 'flush', 'all')))
  const answers = async (address) => (await lab.exec('pod1.1', ['ping', '-c1', '-w3', address])).exitCode === 0
  const errors = async () => {
    const { stdout } = await lab.exec('host1', flannelette('doctor', '--state-dir', stateDirectory, '-o', 'json'), {
      timeoutMs: 120_000,
    })
    return JSON.parse(stdout).findings.filter(({ check, severity }) => check === 'forward-policy' && severity !== 'ok')
  }
  const pod = lab.endpoint('pod2.1', 'ipv6').address
  await outputOn(lab, 'host1', 'sh', '-ec', rules)
  await forget()
  expect(await answers(pod)).toBe(false)

  const found = await errors()
  expect(found[0]).toMatchObject({ severity: 'error', message: expect.stringContaining('neighbour discovery on cni0') })
  for (const finding of found) await runSteps(finding, (line) => outputOn(lab, 'host1', 'sh', '-ec', line))
  await forget()
  await expect.poll(() => answers(pod), { timeout: 30_000 }).toBe(true)
  expect(await answers(lab.endpoint('pod1.1', 'ipv6').address.replace(/2$/, '1'))).toBe(false)
  expect(await errors()).toEqual([])
})
