// The rows of docs/requirements.md about the kernel's options, from the table in the code.
import { KERNEL_FEATURES, type KernelFeatureName } from '../../../src/host/kernel-features.ts'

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
  return `| <a id="${name}"></a>${feature} | ${needs} | ${lost} |\n`
}
