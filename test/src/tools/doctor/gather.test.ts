// What programs of the host print, as doctor reads it.

import { expect, test } from 'vitest'
import { parsePorts } from '../../../../src/host/udp-ports.ts'
import { gatherFacts, parseManaged } from '../../../../src/tools/doctor/gather.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test('ss: who holds which UDP port, also the kernel', () => {
  const text = [
    'UNCONN 0      0      192.0.2.1:8472 0.0.0.0:*    users:(("node",pid=26,fd=22),("node",pid=26,fd=23),("ip",pid=31,fd=22))',
    'UNCONN 0      0      0.0.0.0:8472 0.0.0.0:*',
    'UNCONN 0      0      [::]:53 [::]:*    users:(("named",pid=7,fd=5))',
    '',
  ].join('\n')
  expect(parsePorts(text)).toEqual([
    {
      port: 8472,
      holders: [
        { pid: 26, program: 'node' },
        { pid: 31, program: 'ip' },
      ],
    },
    { port: 8472, holders: [] },
    { port: 53, holders: [{ pid: 7, program: 'named' }] },
  ])
})

test('nmcli and networkctl: who manages what', () => {
  const nmcli = 'eth0:connected\nflannel.1:unmanaged\ncni0:connected (externally)\n'
  const networkctl = '  1 lo        loopback carrier  unmanaged\n  2 flannel.1 none     routable configured\n'
  expect(parseManaged(nmcli, networkctl)).toEqual([
    { device: 'eth0', by: 'NetworkManager', isOwned: true },
    { device: 'cni0', by: 'NetworkManager', isOwned: false },
    { device: 'flannel.1', by: 'systemd-networkd' },
  ])
})

test('a daemon that has just sent its status is not asked again', async () => {
  const stateDirectory = temporaryDirectory()
  const paths = { stateDirectory, cniDirectory: stateDirectory, subnetFile: `${stateDirectory}/subnet.env` }
  const view = { stateDirectory, status: null, statusProblem: null, alive: true, answers: true, peers: [] }
  const { apiAnswers } = await gatherFacts({ ...paths, view, askEveryPeer: false, preflight: true })
  expect(apiAnswers).toEqual({ readable: true, value: true })
})
