// The start time of the installed CNI plugin, against that of Node.js alone.
import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'

test('the plugin starts within twice the time of node -e 0', { retry: 1 }, () => {
  const plugin = `${temporaryDirectory()}/flannel`
  const [node, ...words] = flannelette('install-cni', plugin)
  execFileSync(node!, words)
  const timeMs = (program: string, args: string[]) => {
    const begunMs = performance.now()
    for (let run = 0; run < 10; run++) execFileSync(program, args, { env: { CNI_COMMAND: 'VERSION' }, input: '{}' })
    return performance.now() - begunMs
  }
  const ratios = Array.from({ length: 5 }, () => timeMs(plugin, []) / timeMs(node!, ['-e', '0'])).sort((a, b) => a - b)
  console.log(`start of the plugin ÷ node -e 0: ${ratios[2]!.toFixed(2)}`)
  expect(ratios[2]).toBeLessThanOrEqual(2)
})
