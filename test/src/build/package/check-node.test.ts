// The warning of `npm run dist` about the Node that the packages carry.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../../src/host/command.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'

test.each([
  ['v20.20.2', '2026-04-30', /^$/],
  ['v20.20.2', '2026-05-01', /Node 20, whose security fixes ended on 2026-04-30; .* --node/],
  ['v24.24.0', '2026-05-01', /^$/],
  ['v23.11.0', '2026-05-01', /no known LTS line/],
  ['unknown', '2026-05-01', /no known LTS line/],
])('Node %s on %s', async (version, day, warning) => {
  const runtime = `${temporaryDirectory()}/node`
  writeFileSync(runtime, `\0https://nodejs.org/download/release/${version}/node.tar.gz\0`.repeat(2))
  const result = await attempt(['bash', `${ROOT}/src/build/package/check-node.sh`, runtime, day])
  expect(result).toMatchObject({ exitCode: 0, stderr: expect.stringMatching(warning) })
})
