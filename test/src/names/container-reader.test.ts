// A reading inspects only what has changed. The engine is a stand-in.
import { expect, onTestFinished, test, vi } from 'vitest'
import { PODMAN } from '../../../src/host/container-engine.ts'
import { ContainerReader } from '../../../src/names/container-reader.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { StandInEngine } from '../../support/names/stand-in-engine.ts'

test('a container is inspected again after an event, a change in the list, or the end of its process', async () => {
  const engine = new StandInEngine(temporaryDirectory())
  onTestFinished(() => engine.close())
  vi.stubEnv('PATH', `${engine.directory}:${process.env.PATH}`)
  onTestFinished(() => void vi.unstubAllEnvs())
  const [old, db, web] = [engine.run({ name: 'old' }), engine.run({ name: 'db' }), engine.run({ name: 'web' })]
  await engine.stop(old)
  const reader = new ContainerReader(PODMAN)
  const inspectedIds = async (): Promise<string[]> => {
    const before = engine.calls.length
    await reader.read()
    return engine.calls.slice(before).flatMap((call) => call.match(/\b[\da-f]{12}\b/g) ?? [])
  }
  expect(await inspectedIds()).toEqual([old.id, db.id, web.id])
  expect(await inspectedIds()).toEqual([])

  reader.noteChange(web.id)
  expect(await inspectedIds()).toEqual([web.id])
  engine.change(db, { health: 'unhealthy' })
  expect(await inspectedIds()).toEqual([db.id])
  await engine.stop(web)
  engine.start(web)
  expect(await inspectedIds()).toEqual([web.id])

  await engine.remove(old)
  expect((await reader.read()).containers).toMatchObject([
    { name: 'db', isHealthy: false },
    { name: 'web', pid: web.process!.pid },
  ])
})
