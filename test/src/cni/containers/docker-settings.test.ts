// The settings for versions of Docker that Debian does not have. test/long/package/two-hosts.long.test.ts runs the others.
import { expect, test } from 'vitest'
import { creationOptions, describePresent, describeWanted } from '../../../../src/cni/containers/docker-settings.ts'

const IPV4 = '10.244.1.128/25'
const IPV6 = 'fd00:10:244:1:8000::/65'

function share(...subnets: string[]) {
  return { subnets, networks: [], mtuBytes: 1450, ipMasq: true }
}

/** Returns what Docker lists for a network that was created with these words. */
function inspected(words: readonly string[]) {
  const valuesOf = (flag: string) => words.filter((_, index) => words[index - 1] === flag)
  return {
    IPAM: { Config: valuesOf('--subnet').map((subnet) => ({ Subnet: subnet })) },
    Options: Object.fromEntries(valuesOf('--opt').map((setting) => setting.split('='))),
    Labels: null,
  }
}

test.each([20, 26, 27])('Docker %i gets no gateway mode', (version) => {
  expect(creationOptions(share(IPV4, IPV6), version).join(' ')).not.toContain('gateway_mode')
})

test.each([28, 29])('Docker %i admits routed packets of each family', (version) => {
  expect(inspected(creationOptions(share(IPV4, IPV6), version)).Options).toMatchObject({
    'com.docker.network.bridge.gateway_mode_ipv4': 'nat-unprotected',
    'com.docker.network.bridge.gateway_mode_ipv6': 'nat-unprotected',
  })
})

test('a network is created again after an upgrade to Docker 28, and after no other', () => {
  const presentAfter = (version: number) => describePresent(inspected(creationOptions(share(IPV4), version)))
  expect(presentAfter(20)).toBe(describeWanted(share(IPV4), 27))
  expect(presentAfter(28)).toBe(describeWanted(share(IPV4), 29))
  expect(presentAfter(27)).toBe('10.244.1.128/25 and the MTU 1450')
  expect(describeWanted(share(IPV4), 28)).toBe('10.244.1.128/25 and the MTU 1450 in the gateway mode nat-unprotected')
})

test('the order in which Docker lists the subnets is no change', () => {
  const present = inspected(creationOptions(share(IPV6, IPV4), 26))
  expect(describePresent(present)).toBe(describeWanted(share(IPV4, IPV6), 26))
})

test('a node without IPv4 needs Docker 28', () => {
  expect(creationOptions(share(IPV6), 28)).toEqual(expect.arrayContaining(['--ipv6', '--ipv4=false']))
  expect(() => creationOptions(share(IPV6), 27)).toThrow('Docker 27 cannot create a network without IPv4')
})
