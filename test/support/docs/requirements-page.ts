// The rows of docs/requirements.md about the kernel's options, from the table in the code and from the boards of the tests.
import { KERNEL_FEATURES, type KernelFeatureName } from '../../../src/host/kernel-features.ts'
import { LACKS_OF_BOARDS } from '../boards/boards.ts'

/** The tests of these backends run the userspace dataplane on a kernel without their modules. */
const LACKS_OF_BACKENDS: readonly KernelFeatureName[] = ['ipip', 'wireguard']

/** test/uml/guest-without-vxlan.test.ts runs a node and doctor in a guest that has not loaded these modules. */
const LACKS_OF_GUEST: readonly KernelFeatureName[] = ['bridge', 'veth', 'nat']

/**
 * test/long/daemon/start-failures.long.test.ts hides /dev/net/tun. For the others, test/netns/host/poor-kernels.slow.test.ts
 * makes the firewall programs answer as they do without them.
 */
const IMITATED: readonly KernelFeatureName[] = ['tun', 'nft-compat', 'legacy-tables', 'random-fully', 'addrtype']

/** The generated rows follow each other, and each begins with an anchor. */
const FEATURE_ROWS = /(^\| <a id=.*\n)+/m

/** Returns the page with these rows generated anew. */
export function withKernelFeatures(page: string): string {
  if (!FEATURE_ROWS.test(page)) throw new Error("docs/requirements.md has lost the rows of the kernel's options")
  const names = Object.keys(KERNEL_FEATURES) as KernelFeatureName[]
  return page.replace(FEATURE_ROWS, () => names.map(featureRow).join(''))
}

function featureRow(name: KernelFeatureName): string {
  const { feature, options, lost } = KERNEL_FEATURES[name]
  const needs = options.map((option) => `\`${option}\``).join(', ')
  return `| <a id="${name}"></a>${feature} | ${needs} | ${lost} | ${howTried(name)} |\n`
}

function howTried(name: KernelFeatureName): string {
  if ([...LACKS_OF_BOARDS, ...LACKS_OF_BACKENDS, ...LACKS_OF_GUEST].includes(name)) return 'missing from a real kernel'
  return IMITATED.includes(name) ? 'lack imitated' : 'lack not tried'
}
