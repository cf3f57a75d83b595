// A router with a smaller MTU between two hosts. With DF clear pods notice nothing. With DF set pods are told the MTU.
// MTU black holes and more tests of DF set are in test/long.
import { describe, expect, test } from 'vitest'
import { echo } from '../../../src/host/echo.ts'
import { askDoctor } from '../../support/lab/ask-in-host.ts'
import { LabRouter } from '../../support/lab/lab-router.ts'
import {
  BOTH_DIRECTIONS,
  counter,
  eventually,
  expectBalanced,
  ipOn,
  labUnderTest,
  statusOf,
} from '../../support/lab/lab-under-test.ts'
import { expectTransfer } from '../../support/lab/transfer.ts'
import { limitedPath, OVERLAY_MTU, pings, ROUTER_MTU, routeOf, WHOLE } from '../../support/scenarios/path-mtu.ts'
import { expectAllDelivered, expectSizes } from '../../support/scenarios/size-sweep.ts'

describe('with DF clear', () => {
  const lab = labUnderTest({ name: 'dfclear', hosts: 2, pods: 1 })

  test('packets too large for the router are fragmented there and arrive intact in both directions, and pods are told nothing', async () => {
    const router = await LabRouter.between(lab())
    router.setMtu(ROUTER_MTU)
    for (const [from, to] of BOTH_DIRECTIONS) {
      for (const [bytes, df] of [[OVERLAY_MTU, 'do'] as const, [1500, 'dont'] as const]) {
        const options = { count: 3, packetBytes: bytes, dontFragment: df === 'do', waitMs: 5000 }
        const where = { namespace: lab().namespace(from) }
        const result = await echo(lab().endpoint(to).address, options, where)
        expect(result).toMatchObject({ sent: 3, received: 3, tooBig: null })
      }
      await expectTransfer(lab().endpoint(from), lab().endpoint(to), 1)
      expect(await routeOf(lab(), from, to)).not.toContain('mtu')
    }
    expect(await router.fragmented()).toBeGreaterThan(0)
    expect(statusOf(lab(), 'host1')).toMatchObject({ outerDf: 'clear', peers: [{ pathMtu: null }] })
  })
})

describe('with DF set', () => {
  const { lab, router, pathMtu } = limitedPath('dfset')

  test('a pod is told the MTU and remembers it, status and counters show it, and each size is delivered or refused', async () => {
    router().setMtu(ROUTER_MTU)
    let output = ''
    const ping = async () => {
      output += await pings(lab(), 'pod1.1', 'pod2.1', OVERLAY_MTU, 'do', 5)
      return output
    }
    const answer = new RegExp(`From 10\\.244\\.1\\.0 .*Frag needed and DF set \\(mtu = ${WHOLE}\\)`)
    await expect.poll(ping).toMatch(answer)
    expect(await routeOf(lab(), 'pod1.1', 'pod2.1')).toMatch(new RegExp(`\\bmtu ${WHOLE}\\b`))
    await eventually(() => expect(pathMtu()).toBe(WHOLE))
    await eventually(() => expect(counter(lab(), 'host1', 'path-mtu.lowered')).toBe(1))
    // The other direction has a separate limit to learn.
    const back = () => pings(lab(), 'pod2.1', 'pod1.1', OVERLAY_MTU, 'do', 3)
    await expect.poll(back).toMatch(new RegExp(`mtu ?= ?${WHOLE}\\b`))
    const sizes = [28, 576, WHOLE - 9, WHOLE - 1, WHOLE, WHOLE + 1, WHOLE + 8, OVERLAY_MTU, OVERLAY_MTU + 1]
    await expectSizes(lab(), 'pod1.1', 'pod2.1', sizes, { limit: WHOLE })
    // Without a remembered MTU the pod's packets, and their fragments, are larger than the path MTU.
    ipOn(lab(), 'pod1.1', 'route', 'flush', 'cache')
    await expectAllDelivered(lab(), 'pod1.1', 'pod2.1', [...sizes, 3000])
    const { findings } = await askDoctor(lab(), 'host1')
    const finding = findings.find(({ check }) => check === 'large-packets')
    expect(finding).toMatchObject({ severity: 'ok', message: expect.stringContaining('192.168.56.12') })
    await expectBalanced(lab(), 'host1')
  })
})
