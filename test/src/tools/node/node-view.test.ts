// What doctor and ping start from, whatever the state directory holds.
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { API_SOCKET } from '../../../../src/model/state/file-names.ts'
import { askNodeView, socketAnswers } from '../../../../src/tools/node/node-view.ts'
import { HEALTHY } from '../../../support/docs/status-example.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test.each([
  ['truncated', JSON.stringify(HEALTHY).slice(0, 300), /JSON|string/],
  ['of another version', JSON.stringify({ ...HEALTHY, version: 2 }), /^it is a status of version 2, not 1$/],
  ['without its parts', '{"version":1}', /^it is a status without pid$/],
  ['with a part of another kind', JSON.stringify({ ...HEALTHY, peers: [7] }), /^it is a status without peers$/],
  ['of another kind', '[1]', /^it is not a status$/],
  ['null', 'null', /^it is not a status$/],
  ['nothing', '', /JSON/],
])('a status file that is %s is not used, and the reason is reported', async (_, text, problem) => {
  const directory = temporaryDirectory()
  writeFileSync(join(directory, 'status.json'), text)
  expect(await askNodeView(directory)).toEqual({
    stateDirectory: directory,
    status: null,
    statusProblem: expect.stringMatching(problem),
    alive: false,
    peers: [],
  })
})

test('a status file that is whole is used', async () => {
  const directory = temporaryDirectory()
  writeFileSync(join(directory, 'status.json'), JSON.stringify(HEALTHY))
  expect((await askNodeView(directory)).peers).toEqual(HEALTHY.peers)
})

test('the answer of a busy daemon is used', async () => {
  const directory = temporaryDirectory()
  const late = createServer((_, response) => void setTimeout(() => response.end(JSON.stringify(HEALTHY)), 1200))
  const socket = join(directory, API_SOCKET)
  await new Promise<void>((resolve) => late.listen(socket, resolve))
  onTestFinished(() => void late.close())
  const [view, answers] = await Promise.all([askNodeView(directory), socketAnswers(socket)])
  expect([view.answers, view.peers, answers]).toEqual([true, HEALTHY.peers, true])
})
