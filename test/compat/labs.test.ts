// The commands of this build serve a lab that the last release has brought up, and leave the lab of a later release alone.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { Lab } from '../../src/learn/lab/lab.ts'
import { LAB_STATE_VERSION, labFiles, readLabState } from '../../src/learn/lab/lab-state.ts'
import { labOfBuild } from '../support/compat/lab-script.ts'
import { outputOfBuild, requireRelease, runBuild } from '../support/compat/releases.ts'
import { ROOT } from '../support/rules/source-tree.ts'

const NAME = 'older'

const lab = (root: string, line: string) => outputOfBuild(root, 'lab', ...line.split(' '), '--name', NAME)
const isAnswered = async () => (await Lab.open(NAME).ping('pod1.1', 'pod2.1')).received > 0
const expectAnswers = () => expect.poll(isAnswered).toBe(true)
const daemonPids = () =>
  Lab.open(NAME)
    .report()
    .hosts.map(({ daemonPid }) => daemonPid)

test('a lab of the last release is diagnosed, healed fault by fault, and restarted', async (context) => {
  const root = requireRelease(context)
  await labOfBuild(root, NAME)
  for (const line of ['status', 'status -o wide', 'doctor', 'ping host2 -c 1']) {
    await outputOfBuild(ROOT, 'lab', 'exec', '--name', NAME, 'host1', '--', 'flannelette', ...line.split(' '))
  }
  await lab(root, 'fault loss 100')
  await lab(root, 'fault cut host2')
  const pids = daemonPids()
  expect(await lab(ROOT, 'status')).toContain('100 % loss')

  await lab(ROOT, 'heal cut')
  expect([await isAnswered(), readLabState(NAME)?.version]).toEqual([false, LAB_STATE_VERSION])
  await lab(ROOT, 'heal')
  await expectAnswers()
  expect(daemonPids()).toEqual(pids)

  const { subnet } = Lab.open(NAME).host('host2')
  await lab(ROOT, 'restart host2')
  expect(Lab.open(NAME).host('host2').status).toMatchObject({ state: 'ready', lease: { subnet } })
  await expectAnswers()

  await lab(ROOT, 'fault store-away host1')
  await expect.poll(() => Lab.open(NAME).host('host1').status?.store.reachable).toBe(false)
  expect(JSON.parse(await lab(ROOT, 'down -o json'))).toMatchObject({ daemons: 2, namespaces: 5 })
})

test('a lab of a newer version is named, and only `lab down` removes it', async () => {
  const { directory, state } = labFiles(NAME)
  const text = JSON.stringify({ version: LAB_STATE_VERSION + 1 })
  onTestFinished(async () => void (await Lab.down(NAME)))
  mkdirSync(directory, { recursive: true })
  writeFileSync(state, text)
  const stderr = expect.stringContaining(`has version ${LAB_STATE_VERSION + 1}`)
  for (const command of ['up', 'status', 'heal']) {
    expect(await runBuild(ROOT, ['lab', command, '--name', NAME])).toMatchObject({ exitCode: 1, stderr })
  }
  expect(readFileSync(state, 'utf8')).toBe(text)
  expect(JSON.parse(await lab(ROOT, 'down -o json'))).toMatchObject({ files: true })
})
