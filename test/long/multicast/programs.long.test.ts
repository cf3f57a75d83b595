// Real programs find each other across the three hosts of a lab, with each backend that has a tunnel.
// @module-tag daemon
import { describe, expect, test } from 'vitest'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'
import { expectProgramsWork, programsObstacle } from '../../support/multicast/programs.ts'
import { startRelays } from '../../support/multicast/relays.ts'

describe.each(['vxlan', 'udp', 'wireguard'] as const)('with %s', (backend) => {
  const lab = labUnderTest({ name: backend, hosts: 3, pods: 1, backend })

  async function complaintsOfDoctor(): Promise<unknown[]> {
    const { stdout } = await lab().exec('host1', flannelette('doctor', '--json'))
    const { findings }: { findings: { check: string; severity: string }[] } = JSON.parse(stdout)
    return findings.filter(({ severity }) => severity !== 'ok').map(({ check, severity }) => `${severity}: ${check}`)
  }

  test('Cyclone DDS, Avahi and iperf 2 work with their defaults, and doctor finds nothing new', async (context) => {
    const obstacle = programsObstacle()
    if (obstacle !== null) context.skip(obstacle)
    const before = await complaintsOfDoctor()
    await startRelays(lab())
    await expectProgramsWork(['pod1.1', 'pod2.1', 'pod3.1'].map((pod) => `/run/netns/${lab().namespace(pod)}`))
    expect(before).toEqual(expect.arrayContaining(await complaintsOfDoctor()))
  })
})
