// V8 discards the compiled packet loop whenever a field that held small integers gets another number; see dataplane/memory/double.ts.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Lab } from '../../src/learn/lab/lab.ts'
import { counter, downAtEnd, withLongWaits } from '../support/lab/lab-under-test.ts'

/** Sums of bytes are no small integers beyond this. */
const BYTES = 2 ** 31

test('two fresh daemons discard little code under their first load', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'deoptimisations-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const trace = join(folder, 'trace')
  const flags = `--trace-deopt --redirect-code-traces --redirect-code-traces-to=${trace}`
  const script = `import { setFlagsFromString } from 'node:v8'; setFlagsFromString(${JSON.stringify(flags)})`
  downAtEnd('deopts')
  vi.stubEnv('NODE_OPTIONS', `--import=data:text/javascript,${encodeURIComponent(script)}`)
  const lab = withLongWaits(await Lab.up({ name: 'deopts', hosts: 2, pods: 1, kernel: [] }))
  vi.unstubAllEnvs()

  for (let run = 0; run < 30 && counter(lab, 'host2', 'inbound.bytes.passed') < 1.5 * BYTES; run++) {
    await lab.iperf('pod1.1', 'pod2.1', { seconds: 3 })
  }
  expect(counter(lab, 'host2', 'inbound.bytes.passed')).toBeGreaterThan(BYTES)
  const bailouts = readFileSync(trace, 'utf8').match(/^\[bailout .*?<JSFunction \S*/gm) ?? []
  // Code that meets a branch for the first time is discarded too, which nothing can prevent.
  const avoidable = bailouts.filter((line) => /wrong map|overflow|not a Smi/.test(line))
  console.log(`${bailouts.length} deoptimisations, ${avoidable.length} of them avoidable`)
  expect(bailouts.length).toBeGreaterThan(0)
  expect(avoidable.length, avoidable.join('\n')).toBeLessThanOrEqual(15)
})
