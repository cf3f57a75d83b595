// What doctor finds about network managers, and that its remedy cuts no pod off.
import { expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { managedDevice } from '../../../../../src/tools/doctor/checks/host.ts'
import type { ManagedDevice } from '../../../../../src/tools/doctor/facts.ts'
import { parseManaged } from '../../../../../src/tools/doctor/gather.ts'
import { address, healthy, link, readable, testCheck } from '../../../../support/commands/doctor-facts.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'

const managed = (device: string, by: ManagedDevice['by']) => ({ managed: readable([{ device, by }]) })

testCheck('managed-device', [
  [
    'NetworkManager',
    managed('flannel.1', 'NetworkManager'),
    'warning',
    'NetworkManager manages the interface flannel.1',
  ],
  ['the underlay interface', managed('eth0', 'systemd-networkd'), 'ok', /no network manager/],
])

/** Returns the remedy for a host on which nmcli prints these further lines. */
function remedyWith(...lines: string[]) {
  const links = [
    ...healthy().links,
    link('veth1', { addr_info: [{ ...address('fe80::1/64'), scope: 'link' }] }),
    link('veth2'),
    link('veth-down', { flags: [] }),
    link('podman0', { addr_info: [address('10.88.0.1/16')] }),
  ]
  const nmcli = ['eth0:connected', 'flannel.1:connected (externally)', ...lines].join('\n')
  return managedDevice(healthy({ links, managed: readable(parseManaged(nmcli, '')) }))[0]!.remedy
}

test('the remedy sets up again each veth that NetworkManager sets down', () => {
  const remedy = remedyWith('veth1:connecting (getting IP configuration)', 'veth2:disconnected')
  expect(commandsOfSteps(remedy).slice(1)).toEqual([
    'systemctl reload NetworkManager; ip link set veth1 up; ip link set veth2 up',
  ])
})

test.each(['veth1:connected (externally)', 'cni0:connected (externally)', 'veth-down:unavailable'])(
  'the remedy ends with the reload for %s',
  (line) => {
    expect(commandsOfSteps(remedyWith(line)).at(-1)).toBe('systemctl reload NetworkManager')
  },
)

test.each(['cni0', 'podman0'])('no command is printed that would remove the address of %s', (device) => {
  const remedy = remedyWith(`${device}:connected`)
  expect(remedyText(remedy)).toContain(`would remove the addresses of ${device} `)
  expect(remedyText(remedy)).not.toMatch(/printf|systemctl/)
})

test('no command is printed for an owned device while the links cannot be read', () => {
  const facts = healthy({
    links: [],
    unread: { links: 'ip failed' },
    managed: readable(parseManaged('veth1:connected', '')),
  })
  const { remedy } = managedDevice(facts)[0]!
  expect(remedyText(remedy)).toContain('would set veth1 down ')
  expect(remedyText(remedy)).not.toMatch(/printf|systemctl/)
})
