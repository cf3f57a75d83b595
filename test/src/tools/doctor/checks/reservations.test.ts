// Reservations of host-local against the pods on the bridge.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { formatAddress } from '../../../../../dataplane/index.ts'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { relayPortName } from '../../../../../src/host/pod-bridge.ts'
import { podReservations } from '../../../../../src/tools/doctor/checks/pods.ts'
import { ownSubnets, podBridges } from '../../../../../src/tools/doctor/facts.ts'
import { readReservations } from '../../../../../src/tools/doctor/read-cni.ts'
import { healthy, readable, UNREADABLE } from '../../../../support/commands/doctor-facts.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

const FOLDER = '/var/lib/cni/networks/cbr0'

function judged(reserved: number, pods: number, usesBridge = true) {
  const facts = healthy()
  const first = Number(ownSubnets(facts)[0]!.address) + 2
  const addresses = Array.from({ length: reserved }, (_, index) => formatAddress(first + index))
  const names = [...addresses, 'lock', 'last_reserved_ip.0', '10.88.0.2', 'fd00::2']
  const bridge = podBridges(facts)[0]!
  const ports = Array.from({ length: pods }, (_, index) => ({
    ...bridge,
    ifname: `veth${index}`,
    master: bridge.ifname,
    addr_info: [],
  }))
  const relayPort = { ...bridge, ifname: relayPortName(bridge), master: bridge.ifname, addr_info: [] }
  const links = [bridge, relayPort, ...ports]
  return podReservations({ ...facts, links, reservations: readable([{ path: FOLDER, names, usesBridge }]) })
}

test.each([
  [0, 0, 'ok'],
  [100, 100, 'ok'],
  [101, 100, 'note'],
  [60, 3, 'warning'],
  [250, 245, 'warning'],
  [253, 3, 'error'],
])('%i reservations for %i pods are judged as %s', (reserved, pods, severity) => {
  expect(judged(reserved, pods)).toMatchObject([{ severity }])
})

test('a used-up subnet is reported with its folder, and no reservation of a pod is to be removed', () => {
  const [{ message, remedy } = expect.unreachable()] = judged(253, 3)
  expect(message).toMatch(new RegExp(`^${FOLDER} reserves 253 of the 253 addresses of .*, and this node has 3 pods`))
  expect(remedyText(remedy)).toContain('only the files whose pod is gone')
  expect(remedyText(judged(253, 253)[0]!.remedy)).not.toMatch(/remove/i)
})

test('pods without a bridge are not taken for gone, and an unreadable folder is no pass', () => {
  expect(judged(200, 0, false)).toMatchObject([{ severity: 'note', remedy: null }])
  expect(podReservations({ ...healthy(), reservations: UNREADABLE })).toMatchObject([{ severity: 'unseen' }])
})

test('the folders are those of the default directory and of the CNI configs, with keys in any case', () => {
  const directory = temporaryDirectory()
  for (const folder of ['standard/cbr0', 'other/net']) {
    mkdirSync(`${directory}/${folder}`, { recursive: true })
    writeFileSync(`${directory}/${folder}/10.244.1.2`, 'id\r\neth0')
  }
  const plugins = [{ Type: 'flannel', IPAM: { DataDir: `${directory}/other` }, delegate: { type: 'ptp' } }]
  writeFileSync(`${directory}/10.conflist`, `\ufeff${JSON.stringify({ name: 'net', plugins })}`, 'utf16le')
  writeFileSync(`${directory}/20.conf`, '{')
  expect(readReservations(directory, `${directory}/standard`)).toEqual([
    { path: `${directory}/standard/cbr0`, names: ['10.244.1.2'], usesBridge: true },
    { path: `${directory}/other/net`, names: ['10.244.1.2'], usesBridge: false },
  ])
})
