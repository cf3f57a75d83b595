// TCP connections of pods must survive faults: loss and duplication on the underlay, a daemon that is killed and
// restarted, an unreadable store. For the short and the long suite.
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { labFiles } from '../../../src/learn/lab/lab-state.ts'
import { expectBalanced, expectState, identityOf, ipOn, killDaemon, labUnderTest } from '../lab/lab-under-test.ts'
import { expectTransfer, startTransfer, type Transfer } from '../lab/transfer.ts'

/** A transfer at full size takes at least so long that its daemon can be killed meanwhile. */
const SECONDS = 3

export function describeTransfers({ mebibytes }: { readonly mebibytes: number }): void {
  describe(`${mebibytes} MiB from pod to pod have the right SHA-256`, () => {
    const lab = labUnderTest({ name: 'transfer', pods: 1, kernel: ['host2'] })

    test.each([
      ['pod1.1', 'pod3.1'],
      ['pod1.1', 'pod2.1'],
      ['pod2.1', 'pod3.1'],
    ])('from %s to %s', (from, to) => expectTimedTransfer(lab(), from, to, mebibytes))

    test.each(['host1', 'host3'])('and afterwards %s accounts for every packet', (host) => expectBalanced(lab(), host))
  })

  describe(`${mebibytes} MiB over a wire have the right SHA-256`, () => {
    const lab = labUnderTest({ name: 'killed', hosts: 2, pods: 1, underlay: 'wire' })

    test('with 1 % of the underlay’s packets lost and 1 % arriving twice', async () => {
      await lab().fault({ kind: 'loss', percent: 1 })
      await lab().fault({ kind: 'duplicate', percent: 1 })
      onTestFinished(() => lab().heal())
      await expectTimedTransfer(lab(), 'pod1.1', 'pod2.1', mebibytes)
      const faults = await lab().countedFaults()
      const [lost, copied] = faults.map(({ counts }) => counts.reduce((sum, { packets }) => sum + packets, 0))
      console.log(`${lost} packets lost, ${copied} doubled`)
      // A MiB takes 700 full frames, 1 % of which are hit.
      for (const hit of [lost, copied]) expect(hit).toBeGreaterThan(mebibytes * 4)
    })

    test.each([
      ['sender', 'host1'],
      ['receiver', 'host2'],
    ])('although the daemon of the %s is killed and restarted', async (_, host) => {
      const before = identityOf(lab(), host)
      const transfer = await heldTransfer(lab(), mebibytes)
      await killDaemon(lab(), host)
      expect(transfer.isRunning()).toBe(true)
      await lab().restart(host)
      await transfer.finish()
      expect(identityOf(lab(), host)).toEqual(before)
      expect(ipOn(lab(), host, '-br', 'link', 'show', 'flannel.1')).toContain('UP')
    })

    test.each(['missing', 'a file'] as const)('although the store is %s at such a restart', async (fault) => {
      const before = identityOf(lab(), 'host1')
      const transfer = await heldTransfer(lab(), mebibytes)
      await killDaemon(lab(), 'host1')
      const putStoreBack = takeStoreAway(lab(), fault)
      onTestFinished(putStoreBack)
      lab().startDaemon('host1')
      await expectState(lab(), 'host1', 'degraded')
      expect(transfer.isRunning()).toBe(true)
      expect(identityOf(lab(), 'host1')).toEqual(before)
      await transfer.finish()
      expect(await lab().ping('pod1.1', 'pod2.1', { count: 3 })).toMatchObject({ received: 3 })
      putStoreBack()
      await expectState(lab(), 'host1', 'ready')
      expect(identityOf(lab(), 'host1')).toEqual(before)
    })
  })
}

async function expectTimedTransfer(lab: Lab, from: string, to: string, mebibytes: number): Promise<void> {
  const start = performance.now()
  await expectTransfer(lab.endpoint(from), lab.endpoint(to), mebibytes)
  console.log(`${from} → ${to}: ${mebibytes} MiB in ${((performance.now() - start) / 1000).toFixed(1)} s`)
}

/** A transfer of so many MiB that has begun and is held. */
async function heldTransfer(lab: Lab, mebibytes: number): Promise<Transfer> {
  const size = { mebibytes, seconds: SECONDS, held: true }
  const transfer = await startTransfer(lab.endpoint('pod1.1'), lab.endpoint('pod2.1'), size)
  await transfer.begun
  return transfer
}

/** Makes the store unreadable, which no file mode does for root. Returns the repair. */
function takeStoreAway(lab: Lab, fault: 'missing' | 'a file'): () => void {
  const { store } = labFiles(lab.name)
  renameSync(store, `${store}.away`)
  if (fault === 'a file') writeFileSync(store, 'not a directory\n')
  let away = true
  return () => {
    if (!away) return
    away = false
    rmSync(store, { force: true })
    renameSync(`${store}.away`, store)
  }
}
