// The order among the supervisors of a state directory.
import { expect, onTestFinished, test } from 'vitest'
import { claimsIn, SupervisorClaims } from '../../../../src/daemon/state/supervisor-claims.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

async function started(directory: string, name: string): Promise<SupervisorClaims> {
  const claims = new SupervisorClaims(directory, name)
  onTestFinished(() => claims.release())
  await claims.resume()
  return claims
}

test('a supervisor is superseded while a later one that has had the node runs, also after its own restart', async () => {
  const directory = temporaryDirectory()
  const old = await started(directory, 'old')
  await old.claim()
  const next = await started(directory, 'new/pod')
  expect([await old.isSuperseded(), await next.isSuperseded()]).toEqual([false, false])
  await next.claim()
  expect([await old.isSuperseded(), await next.isSuperseded()]).toEqual([true, false])

  old.release()
  expect(await next.hasOthers()).toBe(false)
  const restarted = await started(directory, 'old')
  await restarted.claim()
  expect([await restarted.isSuperseded(), await next.hasOthers()]).toEqual([true, true])
  next.release()
  expect(await restarted.isSuperseded()).toBe(false)
})

test('old claims are removed, except those of supervisors that run', async () => {
  const directory = temporaryDirectory()
  for (let pod = 1; pod <= 12; pod++) {
    const claims = await started(directory, `pod${pod}`)
    await claims.claim()
    if (pod !== 2) claims.release()
  }
  expect(claimsIn(directory).map(({ name }) => name)).toEqual(['pod12', 'pod11', 'pod10', 'pod9', 'pod2'])
})

test('a claim on trial supersedes without replacing, and a restart finds it failed', async () => {
  const directory = temporaryDirectory()
  const old = await started(directory, 'old')
  await old.claim()
  const next = await started(directory, 'next')
  await next.claimOnTrial()
  expect(await old.isSuperseded()).toBe(true)
  expect(await old.isReplaced()).toBe(false)

  next.release()
  expect(await new SupervisorClaims(directory, 'next').resume()).toBe('failed')
  expect(await old.isSuperseded()).toBe(false)

  await (await started(directory, 'corrected')).claim()
  expect(await old.isReplaced()).toBe(true)
  expect(claimsIn(directory).map(({ name }) => name)).toEqual(['corrected', 'old'])
})
