// docs/backends.md: its network configs are valid, and its overheads are those of the headers.
import { describe, expect, test } from 'vitest'
import { IPV4_OVERHEAD_BYTES } from '../dataplane/encap/overhead.ts'
import { checkNetworkConfig } from '../src/config/check-network-config.ts'
import { KNOWN_BACKENDS } from '../src/config/network-config.ts'
import { DOCUMENTED_CONFIGS } from './support/docs/backends-page.ts'
import { textOf } from './support/rules/source-tree.ts'

const PAGE = textOf('docs/backends.md')

describe('docs/backends.md', () => {
  test.each(DOCUMENTED_CONFIGS)('has a config without errors and warnings: %s', (config) => {
    expect(checkNetworkConfig(config).findings).toEqual([])
  })

  test('shows at least three configs', () => {
    expect(DOCUMENTED_CONFIGS.length).toBeGreaterThan(2)
  })

  test('names every backend that flannel has', () => {
    for (const type of KNOWN_BACKENDS) expect(PAGE).toContain(`\`${type}\``)
  })

  test('has the overheads of the headers', () => {
    const { vxlan, udp, ipip } = IPV4_OVERHEAD_BYTES
    expect(PAGE).toContain(`| \`vxlan\`, userspace | \`/dev/net/tun\`, \`CAP_NET_ADMIN\` | ${vxlan} over IPv4`)
    expect(PAGE).toContain(`| \`udp\` | \`/dev/net/tun\`, \`CAP_NET_ADMIN\` | ${udp} | ${1500 - udp} |`)
    expect(PAGE).toContain(`\`CAP_NET_RAW\` | ${ipip} | ${1500 - ipip} |`)
    expect(PAGE).toContain(`so ${1280 + vxlan} outside`)
  })
})
