// Runs the commands of each stop of the tour in a lab that is built like its picture, and expects what the picture shows.
import { describe, expect, onTestFinished, test } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { changed } from '../../../src/learn/playground/tour/build.ts'
import { commandsAt } from '../../../src/learn/playground/tour/hop-commands.ts'
import { HOP_NAMES, type HopName, planTour } from '../../../src/learn/playground/tour/tour-hops.ts'
import { labUnderTest, statusOf } from '../../support/lab/lab-under-test.ts'
import { inShell, startIn } from '../../support/web/hop-commands.ts'

const { stops, values } = planTour()
/** A host of a lab has a route to the other link through this address, where the picture has a default route. */
const LAB_ROUTER = '192.168.56.1'
const POLL = { timeout: 60_000, interval: 500 }

/** The values of the picture that a lab has too. Its MACs and the addresses of its hosts differ from the simulation's. */
function valuesOf(lab: Lab) {
  const macOf = (host: string) => statusOf(lab, host).lease!.vtepMac!
  return { ownMac: macOf('host1'), mac: macOf('host2'), receiver: lab.host('host2').underlayAddress }
}
type LabValues = ReturnType<typeof valuesOf>

const route = () => [`${values.subnet} via ${values.nextHop} dev flannel.1`]
const arp = ({ mac }: LabValues) => [`${values.nextHop} lladdr ${mac}`]
const fdb = ({ mac, receiver }: LabValues) => [`${mac} dst ${receiver}`]
const lease = ({ mac, receiver }: LabValues) => [values.subnet.replace('/', '-'), mac, receiver]
const packet = ({ ownMac, mac, receiver }: LabValues) => [
  `> ${receiver}.${values.port}: VXLAN`,
  `vni ${values.vni}`,
  `${ownMac} > ${mac}`,
  '10.244.1.2 > 10.244.2.2: ICMP echo request',
]

type LabKind = 'one wire' | 'kernel' | 'userspace'
type Printed = (lab: LabValues) => string[]

/** For each stop, after its button: the lab, and for each of its commands what the output must contain. */
const EXPECTED: Record<HopName, readonly [LabKind, ...Printed[]]> = {
  pods: ['one wire', () => ['inet 10.244.1.2/24']],
  bridge: ['one wire', () => ['pod1.1', 'master cni0']],
  route: ['one wire', ({ receiver }) => ['10.244.1.0/24 dev cni0', `${values.subnet} via ${receiver} dev eth0`]],
  router: ['kernel', () => [`via ${LAB_ROUTER} dev eth0`], () => ['192.168.56.0/24 dev', '192.168.57.0/24 dev']],
  tunnel: ['kernel', ({ ownMac }) => ['flannel.1', `link/ether ${ownMac}`]],
  vtep: ['kernel', route],
  arp: ['kernel', arp],
  fdb: ['kernel', fdb],
  fields: ['kernel', packet],
  rows: ['kernel', route, arp, fdb],
  mtu: ['kernel', () => [`mtu ${values.podMtuBytes}`], () => [`mtu ${values.linkMtuBytes}`]],
  lease: ['kernel', lease],
  etcd: ['kernel', () => ['is healthy']],
  outside: ['kernel', () => ['-s 10.244.0.0/16', '-j MASQUERADE']],
  userspace: ['userspace', (lab) => [`${values.subnet} via ${values.nextHop}`, ...arp(lab), ...fdb(lab)]],
  summary: ['kernel', lease, route, arp, fdb, packet],
}

async function outputOf(lab: Lab, member: string, line: string): Promise<string> {
  const { stdout, stderr } = await lab.exec(member, inShell(line))
  return stdout + stderr
}

function testStops(kind: LabKind, lab: () => Lab): void {
  test.for(HOP_NAMES.filter((name) => EXPECTED[name][0] === kind))('the stop %s', async (name) => {
    const [, ...printed] = EXPECTED[name]
    const commands = commandsAt(name, changed(stops[name].start, stops[name].change ?? {}))
    expect(commands).toHaveLength(printed.length)
    for (const [index, { member, line }] of commands.entries()) {
      // A lab routes in the namespace of its switch.
      const where = member === 'router' ? 'switch' : member
      const capture = line.startsWith('tcpdump') ? startIn(lab(), where, line) : undefined
      if (capture !== undefined) onTestFinished(capture.end)
      const output = async () => {
        if (capture === undefined) return outputOf(lab(), where, line)
        await lab().ping('pod1.1', 'pod2.1', { count: 1 })
        return capture.output()
      }
      for (const part of printed[index]!(valuesOf(lab()))) await expect.poll(output, POLL).toContain(part)
    }
  })
}

describe('hosts on one wire', () => {
  testStops('one wire', labUnderTest({ name: 'tourwire', hosts: 2, pods: 1, backend: 'host-gw' }))
})

describe('the kernel’s tunnel behind a router', { tags: ['etcd', 'vxlan'] }, () => {
  const options = { hosts: 2, pods: 1, routed: ['host2'], kernel: ['host1', 'host2'], etcd: true }
  testStops('kernel', labUnderTest({ name: 'tourkernel', ...options, daemonArguments: ['--ip-masq'] }))
})

describe('the tunnel in userspace', () => {
  testStops('userspace', labUnderTest({ name: 'touruser', hosts: 2, pods: 1, routed: ['host2'] }))
})
