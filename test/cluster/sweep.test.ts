// The cgroups and the folder of a test cluster do not outlive a process that is killed before it can remove them.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { clusterBlocker } from '../support/cluster/images.ts'
import { cgroupsOf } from '../support/cluster/machine-state.ts'
import { sweep } from '../support/cluster/workspace.ts'

/** The build of the benchmark holds the workspace as JavaScript. The owner also makes a cgroup as the kubelet does. */
const OWNER = `
  import { closeSync, mkdirSync, writeSync } from 'node:fs'
  import { Workspace } from './dist/test/support/cluster/workspace.js'
  const workspace = new Workspace()
  for (const cgroup of workspace.makeCgroups('node1')) mkdirSync(cgroup + '/kubepods')
  writeSync(1, workspace.folder)
  closeSync(1)
  process.stdin.resume()`

test('a sweep keeps the workspace of a running process, and removes that of a killed one', async (context) => {
  const obstacle = clusterBlocker()
  context.skip(obstacle !== undefined, obstacle)
  const owner = spawn(process.execPath, ['--input-type=module', '--eval', OWNER], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  onTestFinished(() => void owner.kill('SIGKILL'))
  const folder = await text(owner.stdout)
  expect(existsSync(folder)).toBe(true)
  const cgroups = await cgroupsOf(folder)
  expect(cgroups).not.toEqual([])

  await sweep()
  expect(await cgroupsOf(folder)).toEqual(cgroups)
  expect(existsSync(folder)).toBe(true)

  owner.kill('SIGKILL')
  await once(owner, 'exit')
  await sweep()
  expect(await cgroupsOf(folder)).toEqual([])
  expect(existsSync(folder)).toBe(false)
})
